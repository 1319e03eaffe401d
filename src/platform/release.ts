/**
 * Compares the versions of packages by their release line, within which semantic versioning
 * promises compatibility.
 */

/**
 * Negative if `version` is of an earlier line than `other`, and positive if of a later one. Below
 * 1.0, each minor is a line.
 */
export function compareRelease(version: string, other: string): number {
  const [major = 0, minor = 0] = version.split('.').map((part) => Number.parseInt(part, 10));
  const [otherMajor = 0, otherMinor = 0] = other
    .split('.')
    .map((part) => Number.parseInt(part, 10));
  return major === 0 && otherMajor === 0 ? minor - otherMinor : major - otherMajor;
}

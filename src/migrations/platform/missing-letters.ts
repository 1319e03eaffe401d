/** Reads the answer of a running host of 0.7.0 to `dead-letters`, which has no list `gone`. */

export function saysLetterIsGone(error: string, key: string): boolean {
  return error.includes(`${key} does not exist`);
}

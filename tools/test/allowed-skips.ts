/**
 * The agreed list of tests that may be skipped: a line is the beginning of a test's full name, then
 * ` # ` and the reason.
 */
export interface AllowedSkip {
  readonly prefix: string;
  readonly reason: string;
}

const NOT_ROOT = '[not root] ';
/** The rolling upgrade must run, even in a suite whose other tests may be skipped. */
const UPGRADE_TEST = /SKEIN_TEST_RELEASED/;

/**
 * Throws on a line without a reason. A line that begins with `[not root] ` counts only for an
 * ordinary user.
 */
export function allowedSkips(
  text: string,
  isRoot: boolean = process.getuid?.() === 0,
): readonly AllowedSkip[] {
  return text
    .split('\n')
    .filter((line) => line.trim() !== '' && !line.startsWith('#'))
    .filter((line) => !(isRoot && line.startsWith(NOT_ROOT)))
    .map((line) => line.replace(NOT_ROOT, ''))
    .map((line) => {
      const at = line.lastIndexOf(' # ');
      if (at <= 0) {
        throw new Error(`test/allowed-skips.txt: "${line}" has no reason: write it after " # "`);
      }
      return { prefix: line.slice(0, at).trim(), reason: line.slice(at + 3).trim() };
    });
}

export function reasonFor(fullName: string, allowed: readonly AllowedSkip[]): string | null {
  if (UPGRADE_TEST.test(fullName)) return null;
  return allowed.find((each) => fullName.startsWith(each.prefix))?.reason ?? null;
}

/** The findings for errors that a test runner reports outside any test, such as an unhandled rejection. */
const PREFIX = 'error outside a test';

/** `where` is a file or directory, relative to the repository. */
export function errorOutsideTests(where: string, message: string): string {
  return `${PREFIX}${where === '.' ? '' : ` in ${where}`}: ${message}`;
}

export function isErrorOutsideTests(finding: string): boolean {
  return finding.startsWith(PREFIX);
}

/** Distinguishes a package's source code from its tests, examples, tools and configuration. */

export const CODE: RegExp = /\.(?:[cm]?[jt]s|[jt]sx)$/;

const NON_SOURCE =
  /(?:^|\/)(?:tests?|__tests__|specs?|e2e|cypress|bench|benches|benchmarks?|examples?|demos?|docs?|website|scripts?|tools?|tasks?|build|fixtures?|__mocks__|mocks?|types|typings|stories|\.[^/]+)\/|\.(?:test|spec|bench|stories|config|conf|d|tst|test-d)\.[cm]?[jt]sx?$|(?:^|\/)(?:test|bench|benchmark|example|gulpfile|Gruntfile|karma\.conf|\.[^/]*)\.[cm]?[jt]s$/i;

export function isSource(path: string): boolean {
  return CODE.test(path) && !NON_SOURCE.test(path);
}

/**
 * Tools that check only types. They cannot detect changes in runtime behaviour, and they are never
 * flaky.
 */
const TYPE_ONLY_TOOL = /\b(?:tstyche|tsd|attw|tsc|vue-tsc|publint|tsgo)\b/;

export function isTypeOnlyCheck(check: { readonly command: string }): boolean {
  return TYPE_ONLY_TOOL.test(check.command);
}

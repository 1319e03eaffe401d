/** Distinguishes a package's source code from its tests, examples, tools and configuration. */

export const CODE: RegExp = /\.(?:[cm]?[jt]s|[jt]sx)$/;

const BESIDE =
  /(?:^|\/)(?:tests?|__tests__|specs?|e2e|cypress|bench|benches|benchmarks?|examples?|demos?|docs?|website|scripts?|tools?|tasks?|build|fixtures?|__mocks__|mocks?|types|typings|stories|\.[^/]+)\/|\.(?:test|spec|bench|stories|config|conf|d|tst|test-d)\.[cm]?[jt]sx?$|(?:^|\/)(?:test|bench|benchmark|example|gulpfile|Gruntfile|karma\.conf|\.[^/]*)\.[cm]?[jt]s$/i;

export function isSource(path: string): boolean {
  return CODE.test(path) && !BESIDE.test(path);
}

/** Tools that check only types. They cannot detect changes in runtime behaviour, and they are never flaky. */
const TYPES_ALONE = /\b(?:tstyche|tsd|attw|tsc|vue-tsc|publint|tsgo)\b/;

export function seesTypesAlone(check: { readonly command: string }): boolean {
  return TYPES_ALONE.test(check.command);
}

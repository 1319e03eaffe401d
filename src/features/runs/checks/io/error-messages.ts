/**
 * Recognises the errors of operating systems and tools in a check's output. Every pattern is a
 * whole error code or a tool's fixed message, in its own letter case and with the punctuation that
 * the tool prints around it. Test names, assertions and quoted source code can contain the same
 * words, so `errorLines` removes them first.
 */
import { PACKAGE_PREFIX } from './parse/tests.ts';
import { lines } from './parse/text.ts';

const anyOf = (...patterns: readonly RegExp[]): RegExp =>
  new RegExp(patterns.map(({ source }) => source).join('|'));

/**
 * The C library's text for an error, as Python, Rust, Ruby, Java and `perror` print it. `texts` are
 * regex alternatives.
 */
function systemError(texts: string): RegExp {
  return anyOf(
    new RegExp(`\\[Errno -?\\d+\\] (?:${texts})`),
    new RegExp(
      `(?:${texts})(?: \\(os error \\d+\\)| @ \\w+ - | - connect\\(2\\)| \\((?:Errno::|Socket))`,
    ),
    new RegExp(`\\bmessage: "(?:${texts})"`),
    new RegExp(
      `\\bjava\\.(?:io|nio|net)\\.[\\w.]+: (?:.* \\((?:${texts})\\)|(?:.*: )?(?:${texts}))`,
    ),
    // Not directly after the name of an exception, where the program itself chose the words.
    new RegExp(`(?<!Error|Exception|^error|^panic): (?:${texts})\\.?$`),
  );
}

export const REFUSED: RegExp = anyOf(
  systemError('Connection refused|Connect call failed'),
  /\bconnect ECONNREFUSED \S*[:/]|\bcode: 'ECONNREFUSED'|\bErrno::ECONNREFUSED: /,
  /: connect: connection refused\b/, // Go
  /\bFailed to connect to \S+ port \d+/, // curl
  /\bconnection to server (?:at|on socket) ".* failed: |\bcould not connect to server: /, // libpq
  // redis-py, PostgreSQL's JDBC driver.
  /\bError \d+ connecting to \S+:\d+\. Connection refused|\bConnection to \S+:\d+ refused\./,
);

export const OFFLINE: RegExp = anyOf(
  systemError(
    'Network is unreachable|Temporary failure in name resolution|Name or service not known|nodename nor servname',
  ),
  /\bgetaddrinfo (?:EAI_AGAIN|ENOTFOUND) \S|\bconnect ENETUNREACH \S*:|^npm (?:ERR!|error) code (?:EAI_AGAIN|ENOTFOUND)$/,
  /\bdial (?:tcp|udp)[46]?: lookup \S|: connect: network is unreachable\b/, // Go
  /\bfailed to lookup address information: /, // Rust
  /\bjava\.net\.UnknownHostException: \S|^\[ERROR\] .*: Unknown host \S/, // Java, Maven
  /(?:: |\(6\) |\()Could(?: not|n't) resolve host(?:: | ')\S/, // curl, git, cargo
);

export const READ_ONLY: RegExp = anyOf(
  systemError('Read-only file system'),
  /\bEROFS: read-only file system\b/,
  /\b[a-z]+ \/\S*: read-only file system\b/, // Go
);

/** How the macOS sandbox denies reads and writes. */
export const NOT_PERMITTED: RegExp = anyOf(
  systemError('Operation not permitted'),
  /\bEPERM: operation not permitted\b/,
  /\b[a-z]+ \/\S*: operation not permitted\b/,
);

export const MISSING: RegExp = anyOf(
  systemError('No such file or directory|Permission denied'),
  /\bENOENT: no such file or directory\b|\bEACCES: permission denied\b|\b(?:connect|spawn(?:Sync)?)(?: \S+)? (?:ENOENT|EACCES)\b/,
  /\b[a-z]+ \S+: (?:connect: )?(?:no such file or directory|permission denied)\b/, // Go
  /\bjava\.nio\.file\.(?:NoSuchFile|AccessDenied)Exception: \S/,
  /\bCannot find (?:module|package) '|\bFailed to (?:resolve import "|load url )|\bCould not resolve ["']|\berror TS(?:5083|6053): /,
  /\bNo module named '|\bcannot load such file -- |\bNo rule to make target ['‘`]|: \.: cannot open \S+: No such file/,
  /^(?:\/bin\/)?(?:sh|dash): \d+: \S+: not found$|\bdoes not contain a CMakeLists\.txt file\b|^\S+\.go:\d+:\d+: pattern \S+: no matching files found/,
  // A program's own message counts only if it is nothing but the name of a file and these words.
  /(?:^|: )[\w./-]*\.\w+ (?:is missing|does not exist|not found)\.?$/,
);

const VARIABLE = '([A-Z][A-Z0-9]*_[A-Z0-9_]+|PG[A-Z]+)';
const UNSET = [
  `\\bKeyError: '${VARIABLE}'`,
  `\\bkey not found: "${VARIABLE}"`, // Ruby
  `: ${VARIABLE}: (?:unbound variable|parameter (?:null or )?not set)`,
  `\\benvironment variable \`${VARIABLE}\` not defined`, // rustc
  `\\b(?:Environment variable not found:|Missing (?:required )?environment variable:?) ${VARIABLE}\\b`,
  `\\bSet the ${VARIABLE} environment variable\\b`, // django-environ
  `\\b${VARIABLE} not found\\. Declare it as envvar`, // python-decouple
  // A program's own message counts only if it starts with the name of the variable.
  `(?:^|: )${VARIABLE} (?:environment variable )?(?:is not set|must be set|is required)\\b`,
].map((source) => new RegExp(source));

/** Returns the environment variable that the line reports as unset, or null. */
export function unsetVariable(line: string): string | null {
  return UNSET.map((pattern) => pattern.exec(line)?.[1]).find((name) => name !== undefined) ?? null;
}

const TEST_NAME = anyOf(
  /^(?:[✔✓√▶✖✕✗×●❯○↓﹣]|(?:not )?ok\b|--- (?:PASS|FAIL|SKIP)|=== [A-Z]|# Subtest|\d+\) |FAIL\s|\[ +(?:RUN|OK|FAILED) +\])/,
  /^(?:PASSED|FAILED|ERROR|SKIPPED|XFAIL|XPASS) \S+\.py\b|^\S+\.py::|^(?:FAIL|ERROR): \w+ \(|^_+ .* _+$/,
  /\.\.\. (?:ok|FAILED|FAIL|ERROR|ignored)$|^---- .* ----$|^rspec \S+ # /,
);
const ASSERTION = anyOf(
  /\bAssertion(?:Failed)?Error\b|\bComparisonFailure\b|^assert(?:ion)?\b|: Assertion [`'‘]/,
  /(?:^|: )(?:[Ee]xpected|[Aa]ctual|Received|left|right|Which is)\b|\b(?:[Ww]ant(?:ed)?|got)[ :=]/,
  /^[-+] |^(['"]).*\1(?: \+|,)?$/,
);
/** A marked line of a source listing, a statement, or a call or assignment with a string. */
const SOURCE =
  /^>|^\d+ ?\||^(?:raise|throw|return|def|Failure\/Error:) |^[^:]*(?:\w\(|= ?|, )["'`]/;

/**
 * Returns the trimmed lines of the output, without test names, assertions and quoted source code.
 */
export function errorLines(output: string): string[] {
  return reportedLines(output).filter((line) => !ASSERTION.test(line.replace(/^E\s+/, '')));
}

/**
 * Returns the trimmed lines of the output, without test names, quoted source code and the details
 * of pytest's assertions.
 */
function reportedLines(output: string): string[] {
  const found: string[] = [];
  let isPytestReport = false;
  let isInAssertion = false;
  let isInMochaName = false;
  let isMochaList = false;
  let previous = '';
  for (const whole of lines(output).map((line) => line.replace(PACKAGE_PREFIX, ''))) {
    const line = whole.trim();
    // In pytest's report of a failure, every line without the prefix `E` is source code or a local
    // variable.
    if (/^(?:_+ .* _+|-+ Captured .* -+|=+ .* =+)$/.test(whole)) {
      isPytestReport = whole.startsWith('_');
    }
    const isError = /^E(?:\s|$)/.test(whole);
    // mocha spreads a name over several lines, and ends it with a colon.
    isMochaList ||= /^ {2}\d+ failing$/.test(whole);
    isInMochaName ||= isMochaList && /^ {2}\d+\) /.test(whole);
    const isTracebackSource = /^\s+File ".*", line \d+/.test(previous) && whole.startsWith('    ');
    const isQuoted = isPytestReport ? !isError : isTracebackSource || SOURCE.test(line);
    if (!isQuoted && !isInMochaName && !(isError && isInAssertion) && !TEST_NAME.test(line)) {
      found.push(line);
    }
    isInAssertion = isError && (isInAssertion || /^E\s+(?:assert|AssertionError)\b/.test(whole));
    isInMochaName &&= line !== '' && !line.endsWith(':');
    previous = whole;
  }
  return found;
}

const FAILURE_MESSAGE =
  /^E\s+(\S.*)|^(?:# |→ )?((?:[\w$]+[.:]+)*\w*(?:Error|Exception|Failure)(?: \[\w+\])?(?:: \S.*)?)$|^(\w+_test\.go:\d+: .+)|^error: '(.+)'$/;
/** Rust, GoogleTest and TAP print the message on the line after this one. */
const BEFORE_MESSAGE = /^thread '.* panicked at \S+:$|^\S+:\d+: Failure$|^error: \|-$/;

/**
 * Returns the first exception or failed assertion in the output of a test runner, or '' if there is
 * none.
 */
export function firstFailureMessage(output: string): string {
  const reported = reportedLines(output);
  for (const [at, line] of reported.entries()) {
    const message = BEFORE_MESSAGE.test(line)
      ? reported[at + 1]
      : FAILURE_MESSAGE.exec(line)?.slice(1).join('');
    if (message !== undefined) return message;
  }
  return '';
}

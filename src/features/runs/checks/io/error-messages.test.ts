import { describe, expect, it } from 'vitest';
import {
  errorLines,
  firstFailureMessage,
  MISSING,
  OFFLINE,
  READ_ONLY,
  REFUSED,
  unsetVariable,
} from './error-messages.ts';
import { parseOutputSync } from './parse/index.ts';
import { deriveVerdict } from './run.ts';
import { causeOutsideCode, extractClues } from './sandbox-causes.ts';

/** The kinds of error that are recognised in the output. */
function kinds(output: string): string[] {
  const lines = errorLines(output);
  const found = Object.entries({ REFUSED, OFFLINE, READ_ONLY, MISSING }).filter(([, pattern]) =>
    lines.some((line) => pattern.test(line)),
  );
  return [...found.map(([kind]) => kind), ...lines.flatMap((line) => unsetVariable(line) ?? [])];
}

/**
 * What Python, Node, Go, Rust, Java, Ruby, gcc, curl and the shells print without a network and on
 * a read-only disk.
 */
const REAL = {
  OFFLINE: [
    'socket.gaierror: [Errno -3] Temporary failure in name resolution',
    'E   urllib.error.URLError: <urlopen error [Errno -3] Temporary failure in name resolution>',
    'OSError: [Errno 101] Network is unreachable',
    'Error: getaddrinfo EAI_AGAIN db.corp',
    '  [cause]: Error: getaddrinfo ENOTFOUND db.corp',
    "  error: 'getaddrinfo EAI_AGAIN db.corp'",
    'Error: connect ENETUNREACH 192.0.2.1:9 - Local (0.0.0.0:0)',
    '    a_test.go:9: Get "http://db.corp": dial tcp: lookup db.corp on 192.0.2.53:53: no such host',
    'dial tcp 192.0.2.1:9: connect: network is unreachable',
    'called `Result::unwrap()` on an `Err` value: Custom { kind: Uncategorized, error: "failed to lookup address information: Temporary failure in name resolution" }',
    'Network is unreachable (os error 101)',
    'java.net.UnknownHostException: db.corp',
    'java.net.SocketException: Network is unreachable',
    'getaddrinfo(3): Temporary failure in name resolution (Socket::ResolutionError)',
    'Network is unreachable - connect(2) for "192.0.2.1" port 9 (Errno::ENETUNREACH)',
    'curl: (6) Could not resolve host: db.corp',
    'connect: Network is unreachable',
  ],
  REFUSED: [
    'ConnectionRefusedError: [Errno 111] Connection refused',
    'Error: connect ECONNREFUSED 127.0.0.1:9',
    'dial tcp 127.0.0.1:9: connect: connection refused',
    'Os { code: 111, kind: ConnectionRefused, message: "Connection refused" }',
    'java.net.ConnectException: Connection refused',
    'Connection refused - connect(2) for "127.0.0.1" port 9 (Errno::ECONNREFUSED)',
    "curl: (7) Failed to connect to 127.0.0.1 port 9 after 0 ms: Couldn't connect to server",
    'psql: error: connection to server at "localhost" (127.0.0.1), port 5432 failed: Connection refused',
  ],
  READ_ONLY: [
    "OSError: [Errno 30] Read-only file system: '/usr/x'",
    "Error: EROFS: read-only file system, open '/usr/x'",
    'open /usr/x: read-only file system',
    'Read-only file system (os error 30)',
    'java.io.FileNotFoundException: /usr/x (Read-only file system)',
    'Read-only file system @ rb_sysopen - /usr/x (Errno::EROFS)',
    "touch: cannot touch '/usr/x': Read-only file system",
  ],
  MISSING: [
    "E       FileNotFoundError: [Errno 2] No such file or directory: 'none.ini'",
    "ModuleNotFoundError: No module named 'nope'",
    "Error: ENOENT: no such file or directory, open 'none.ini'",
    "Error: Cannot find module './nope'",
    'open none.ini: no such file or directory',
    'Os { code: 2, kind: NotFound, message: "No such file or directory" }',
    'java.io.FileNotFoundException: none.ini (No such file or directory)',
    'java.nio.file.NoSuchFileException: none.ini',
    'No such file or directory @ rb_sysopen - none.ini (Errno::ENOENT)',
    'cannot load such file -- nope (LoadError)',
    'a.c:1:10: fatal error: nope.h: No such file or directory',
  ],
  APP_URL: [
    "KeyError: 'APP_URL'",
    'key not found: "APP_URL" (KeyError)',
    'sh: 1: APP_URL: parameter not set',
    'bash: line 1: APP_URL: unbound variable',
    'Error: APP_URL is not set',
  ],
};

const ORDINARY = {
  Python: [
    'FileNotFoundError',
    "KeyError: 'user_id'",
    "TypeError: f() missing 1 required positional argument: 'APP_URL'",
    'ValueError: Network is unreachable',
    'E   app.errors.HostnameNotFound: connection refused by policy',
    'test_a.py::test_x[getaddrinfo ENOTFOUND db.corp] FAILED',
    'FAILED test_a.py::test_x[[Errno 101] Network is unreachable] - assert 1 == 2',
    "E   AssertionError: assert 'a' == 'b'\nE     [Errno 101] Network is unreachable",
    '____ test_x ____\n\n    def test_x():\n        """Retries [Errno 101] Network is unreachable"""\n>       f()\nE       ValueError',
    '  File "a.py", line 3, in f\n    check(e) # [Errno 30] Read-only file system\nValueError: 1',
  ],
  Node: [
    "TypeError: Cannot read properties of undefined (reading 'APP_URL')",
    'ReferenceError: APP_URL is not defined',
    'Error: ENOTFOUND must be retried',
    'PageNotFoundError: local.json has a missing field',
    '✖ retries getaddrinfo ENOTFOUND db.corp (1.2ms)',
    'not ok 3 - reports EROFS: read-only file system',
    '  ● client › reports connect ECONNREFUSED 127.0.0.1:80',
    '  1 failing\n\n  1) client\n       retries getaddrinfo ENOTFOUND db.corp:\n     Error: boom',
    "AssertionError [ERR_ASSERTION]: Expected values to be strictly equal:\n+ 'ok'\n- 'getaddrinfo ENOTFOUND db.corp'",
    "    expected: 'getaddrinfo ENOTFOUND db.corp',",
    '    Received: "connect ECONNREFUSED 127.0.0.1:80"',
    "    > 12 |   fail(new Error('getaddrinfo ENOTFOUND db.corp'));",
    "  assert.equal(e.message, 'getaddrinfo ENOTFOUND db.corp');",
    'a:test: ✖ retries getaddrinfo ENOTFOUND db.corp (1.2ms)',
  ],
  Go: [
    '--- FAIL: TestDial/connection_refused (0.00s)',
    '    a_test.go:9: got nil, want "dial tcp: lookup db.corp: no such host"',
    '    a_test.go:9: user not found',
    'panic: network is unreachable',
    './a.go:3:2: undefined: APP_URL',
  ],
  Rust: [
    'test net::network_is_unreachable ... FAILED',
    'assertion `left == right` failed\n  left: "ok"\n right: "Network is unreachable (os error 101)"',
    'called `Result::unwrap()` on an `Err` value: RouteNotFound',
    'error[E0425]: cannot find value `APP_URL` in this scope',
  ],
  Java: [
    'java.lang.ClassNotFoundException: Nope',
    'java.lang.IllegalStateException: Connection refused by the pool',
    'java.lang.AssertionError: Expected exception: java.net.UnknownHostException',
    'org.opentest4j.AssertionFailedError: expected: <java.net.UnknownHostException: a> but was: <null>',
    '[ERROR] ATest.throwsUnknownHostException -- Time elapsed: 0.01 s <<< FAILURE!',
  ],
  'C and C++': [
    "b.cc:(.text+0x5): undefined reference to `f()'",
    "a.c:3:9: error: 'ENETUNREACH' undeclared (first use in this function)",
    '    3 |   puts("x: Read-only file system");',
    '[  FAILED  ] Socket.ReportsECONNREFUSED (0 ms)',
    "a: a.c:4: main: Assertion `errno == EROFS' failed.",
    '    Which is: "connect: Network is unreachable"',
  ],
  Ruby: [
    "undefined method 'x' for nil (NoMethodError)",
    "ActiveRecord::RecordNotFound: Couldn't find User with 'id'=1",
    'Errno::ECONNREFUSED expected but nothing was raised.',
    '     Failure/Error: raise SocketError, "getaddrinfo: Name or service not known (SocketError)"',
    'rspec ./a_spec.rb:3 # Client reports: Network is unreachable',
  ],
};

const rows = (table: Record<string, string[]>) =>
  Object.entries(table).flatMap(([key, texts]) => texts.map((text) => [key, text]));
const environment = {
  repository: '/nowhere',
  sandbox: 'full',
  access: undefined,
  withheld: [],
  ignored: async () => [],
} as const;

function verdictFor(text: string) {
  const output = parseOutputSync({
    stdout: Buffer.from(text),
    stderr: Buffer.alloc(0),
    directories: [],
    kind: 'tests',
  });
  const ended = {
    ended: 'exit',
    exitCode: 1,
    signalName: null,
    durationMs: 1,
    error: '',
    truncated: false,
  } as const;
  const spec = { name: 't', command: 't', directory: '', kind: 'tests', timeout: 1 } as const;
  return deriveVerdict(spec, ended, output, { directory: '/nowhere' });
}

describe('the errors in the output of a check', () => {
  it.each(rows(REAL))('are classified only as %s for: %s', (kind, text) => {
    expect(kinds(text)).toEqual([kind]);
  });

  it.each(rows(ORDINARY))(
    'recognises nothing in an ordinary failure of %s: %s',
    async (_, text) => {
      expect(kinds(text)).toEqual([]);
      expect(await verdictFor(text)).toMatchObject({
        status: 'red',
        cause: expect.not.stringContaining('sandbox'),
      });
    },
  );

  it.each([...REAL.MISSING, ...REAL.APP_URL])(
    'blames the code if the missing resource is also missing outside the sandbox: %s',
    async (text) => {
      expect(await causeOutsideCode(extractClues(text), environment)).toBeNull();
    },
  );

  it.each(REAL.OFFLINE)('blames the network for: %s', async (text) => {
    expect((await causeOutsideCode(extractClues(text), environment))?.cause).toMatch(
      /^It needs the network/,
    );
  });

  it('takes a missing module for a failing test if the runner counted that test', async () => {
    const text =
      "E   ModuleNotFoundError: No module named 'yaml'\nFAILED a.py::b - x\n=== 1 failed, 2 passed in 0.01s ===";
    expect(await verdictFor(text)).toMatchObject({ status: 'red' });
  });
});

describe('the cause of a failed check', () => {
  it('has the whole name of a failing test, and the first error', async () => {
    const name = `tests/test_a.py::test_${'long_'.repeat(40)}name`;
    const text = `a.py::b PASSED\n${name} ERROR\n____ ERROR at setup ____\nE       fixture 'mocker' not found\n=== 1 passed, 1 error in 0.01s ===`;
    expect((await verdictFor(text)).cause).toBe(
      `fails: ${name}; first error: fixture 'mocker' not found`,
    );
  });

  it.each([
    [
      '✖ throws TypeError: x (1ms)\n  AssertionError [ERR_ASSERTION]: 1 == 2',
      'AssertionError [ERR_ASSERTION]: 1 == 2',
    ],
    ['--- FAIL: TestA (0.00s)\n    a_test.go:9: got 1, want 2', 'a_test.go:9: got 1, want 2'],
    ["thread 'a' panicked at src/lib.rs:3:5:\nassertion failed: ok", 'assertion failed: ok'],
    [
      'java.lang.AssertionError: expected:<1> but was:<2>\n\tat A.b(A.java:3)',
      'java.lang.AssertionError: expected:<1> but was:<2>',
    ],
  ])('finds the first error in: %s', (text, message) => {
    expect(firstFailureMessage(text)).toBe(message);
  });
});

import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, describe, expect, it } from 'vitest';
import { temporaryDirectory } from '../../../../../test/support/temporary.ts';
import { parseOutputSync } from './parse/index.ts';
import { fileBlobs } from '../../../../runtime/embedded/blobs.ts';
import type { ExecOptions } from '../../../../runtime/embedded/exec.ts';
import { runCheck, deriveVerdict } from './run.ts';

let clone = '';
beforeAll(async () => {
  clone = temporaryDirectory('run');
  for (const path of ['node_modules/there', 'src/own', 'flat']) {
    await mkdir(join(clone, path), { recursive: true });
  }
});

const spec = {
  name: 'npm test',
  command: 'x',
  directory: '',
  kind: 'tests' as const,
  timeout: 5_000,
};
const printed = (text: string) =>
  parseOutputSync({
    stdout: Buffer.from(text),
    stderr: Buffer.alloc(0),
    directories: [],
    kind: 'tests',
  });
const exited = {
  ended: 'exit' as const,
  exitCode: 1,
  signalName: null,
  durationMs: 1,
  error: '',
  truncated: false,
};

describe('the verdict of a finished check', () => {
  it.each<[string, Partial<typeof exited> | Record<string, unknown>, string, string, RegExp]>([
    ['exit 0', { exitCode: 0 }, 'fine', 'green', /^$/],
    ['an ordinary failure', {}, 'AssertionError: 1 == 2', 'red', /AssertionError/],
    ['a failure without output', { exitCode: 7 }, '', 'red', /exit code 7/],
    [
      'an error after quoted source',
      {},
      '  273 │   const error = new Error();\n  × The file is not formatted',
      'red',
      /^× The file/,
    ],
    [
      'a write that the sandbox forbids',
      {},
      "Error: EROFS: read-only file system, mkdir '/home/ada/.tool'",
      'red',
      /^it writes outside its clone, .*--no-sandbox.*'\/home\/ada\/\.tool'/,
    ],
    [
      'a shell that finds no program (dash)',
      { exitCode: 127 },
      '/bin/sh: 1: eslint: not found',
      'unavailable',
      /^eslint: not found; install/,
    ],
    [
      'a shell that finds no program (bash)',
      { exitCode: 127 },
      'sh: line 1: ruff: command not found',
      'unavailable',
      /^ruff: not found/,
    ],
    [
      'a missing interpreter',
      { exitCode: 127 },
      "env: 'python2': No such file or directory",
      'unavailable',
      /^python2: not found/,
    ],
    [
      'a program that may not be run',
      { exitCode: 126 },
      '/bin/sh: 1: ./verify: Permission denied',
      'unavailable',
      /\.\/verify: permission denied/,
    ],
    [
      'a missing Python module',
      {},
      '/usr/bin/python3: No module named pytest',
      'unavailable',
      /no module pytest/,
    ],
    [
      'a program that needs the network',
      {},
      'npm error code EAI_AGAIN\nnpm error request failed, reason: getaddrinfo EAI_AGAIN registry.npmjs.org',
      'unavailable',
      /^it needs the network \(registry\.npmjs\.org\)/,
    ],
    [
      'a crate that was never fetched',
      { exitCode: 101 },
      "error: no matching package named `serde_core` found\nlocation searched: crates.io index\nAs a reminder, you're using offline mode (--offline)",
      'unavailable',
      /^the crate serde_core is not on this machine.*cargo fetch$/,
    ],
    [
      'modules of Go, and artifacts of Maven, that were never fetched',
      {},
      'go: github.com/x/y@v1: Get "https://proxy.golang.org/x": dial tcp: lookup proxy.golang.org: no such host',
      'unavailable',
      /^it needs the network \(proxy\.golang\.org\)/,
    ],
    [
      'a browser that does not start',
      {},
      'Failed to launch the browser process!\n[57:57:1222/1113.0:ERROR:zygote_host.cc:101] Running as root without --no-sandbox is not supported.',
      'unavailable',
      /^its browser does not start here: Running as root without --no-sandbox/,
    ],
    ['a missing script', {}, 'npm error Missing script: "unit"', 'unavailable', /no script unit/],
    [
      'a missing entry file',
      {},
      "Error: Cannot find module 'test.js'\n    at x\n  code: 'MODULE_NOT_FOUND',\n  requireStack: []",
      'unavailable',
      /test\.js does not exist/,
    ],
    [
      'a missing make target',
      { exitCode: 2 },
      "make: *** No rule to make target 'test'.  Stop.",
      'unavailable',
      /no target test/,
    ],
    [
      'a package that is not installed',
      {},
      "Error [ERR_MODULE_NOT_FOUND]: Cannot find package 'chai' imported from a.js",
      'unavailable',
      /chai is not installed/,
    ],
    [
      'a Python module that tests import',
      { exitCode: 4 },
      "tests/conftest.py:12: in <module>\n    import freezegun\nE   ModuleNotFoundError: No module named 'freezegun'",
      'unavailable',
      /no module freezegun/,
    ],
    [
      "the repository's own Python package, below src and not installed",
      { exitCode: 4 },
      "E   ModuleNotFoundError: No module named 'own.parser'",
      'unavailable',
      /own package own is not installed: pip install -e \./,
    ],
    [
      "the repository's own Python module that lacks a part",
      { exitCode: 4 },
      "E   ModuleNotFoundError: No module named 'flat.gone'",
      'red',
      /flat\.gone/,
    ],
    [
      'a part that an installed Python package lacks',
      {},
      "ModuleNotFoundError: No module named 'django.https'",
      'unavailable',
      /no module django\.https: correct the import/,
    ],
    [
      'a package that is installed and broken',
      {},
      "Error: Cannot find module 'there/lib/x'",
      'red',
      /Cannot find module/,
    ],
    [
      'a file of the repository that is gone',
      {},
      "Error: Cannot find module './gone.js'\nRequire stack:\n- a.test.js",
      'red',
      /gone/,
    ],
    [
      'a program that could not start',
      { ended: 'not-started', exitCode: null, error: '/bin/sh: not found on PATH' },
      '',
      'unavailable',
      /could not be started/,
    ],
    [
      'a hanging program',
      { ended: 'timed-out', exitCode: null },
      'x',
      'timed-out',
      /did not finish within 5 s: name a command/,
    ],
    ['endless output', { ended: 'output-limit', exitCode: null }, 'x', 'red', /more than 64 MiB/],
    [
      'a killed program',
      { ended: 'signal', exitCode: null, signalName: 'SIGKILL' },
      'x',
      'unavailable',
      /memory ran out/,
    ],
    ['a program killed inside a sandbox', { exitCode: 137 }, 'x', 'unavailable', /memory ran out/],
    [
      'a program that crashed',
      { ended: 'signal', exitCode: null, signalName: 'SIGSEGV' },
      'x',
      'red',
      /killed by SIGSEGV/,
    ],
  ])('classifies %s', async (_what, ended, text, status, cause) => {
    const verdict = await deriveVerdict(spec, { ...exited, ...ended }, printed(text), {
      directory: clone,
    });
    expect(verdict.status).toBe(status);
    expect(verdict.cause).toMatch(cause);
  });

  it('is failed, not unavailable, if the output names a test', async () => {
    const text =
      "✖ loads (1ms)\nℹ tests 1\nℹ pass 0\nℹ fail 1\nError [ERR_MODULE_NOT_FOUND]: Cannot find package 'chai' imported from a.js";
    expect(await deriveVerdict(spec, exited, printed(text), { directory: clone })).toMatchObject({
      status: 'red',
      tests: { loads: 'fail' },
    });
  });

  it('names the tests that fail beside others that pass, and not the suites around them', async () => {
    const text =
      '✔ a (1ms)\n▶ s\n  ✖ b (1ms)\n  ✖ c (1ms)\n✖ s (3ms)\n✖ d (1ms)\n# an error at level fatal\nℹ tests 4\nℹ pass 1\nℹ fail 3\n';
    const verdict = await deriveVerdict(spec, exited, printed(text), { directory: clone });
    expect(verdict).toMatchObject({ status: 'red', cause: 'fails: d; s > b; and 1 more' });
  });

  it('uses only the final counts if the middle of the output is missing', async () => {
    const text = '✔ a (1ms)\nℹ tests 1\nℹ pass 1\nℹ fail 0\n';
    expect(
      await deriveVerdict(spec, { ...exited, exitCode: 0, truncated: true }, printed(text), {
        directory: clone,
      }),
    ).toMatchObject({
      status: 'green',
      tests: null,
      counts: { passed: 1, failed: 0, skipped: 0 },
    });
  });

  it('keeps the last 4 KiB of output, cut at a character boundary', async () => {
    const verdict = await deriveVerdict(spec, exited, printed(`x${'ü'.repeat(5_000)}`), {
      directory: clone,
    });
    expect(Buffer.byteLength(verdict.tail)).toBeLessThanOrEqual(4096);
    expect(verdict.tail).toMatch(/^ü+$/);
  });
});

it('a check can write to its HOME, its clone and its own directory, and has no network', async () => {
  const asked: ExecOptions[] = [];
  const checkout = { directory: clone, source: clone, temp: join(clone, 'temp') };
  await runCheck({ ...spec, source: 'test' }, checkout, {
    exec: (_, options) => {
      asked.push(options);
      const none = Buffer.alloc(0);
      return Promise.resolve({ ...exited, exitCode: 0, stdout: none, stderr: none });
    },
    blobs: fileBlobs(join(clone, 'blobs')),
    sandbox: 'full',
    env: { HOME: '/home/ada', PATH: '/usr/bin' },
    passEnv: [],
    signal: new AbortController().signal,
  });
  expect(asked[0]!.env.HOME).toBe('/home/ada');
  expect(asked[0]!.sandbox).toEqual({
    mode: 'full',
    writable: [clone, checkout.temp],
    network: false,
    ports: [],
    home: '/home/ada',
  });
});

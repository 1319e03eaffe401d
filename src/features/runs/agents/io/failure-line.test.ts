import { spawnSync } from 'node:child_process';
import { expect, test } from 'vitest';
import { failureLine } from './failure-line.ts';

test('a crash of a Node program is explained by its error, not by the version after it', () => {
  const { stderr } = spawnSync(
    process.execPath,
    ['-e', 'fs.readFileSync("/missing/settings.json")'],
    { encoding: 'utf8' },
  );
  expect(stderr.trimEnd()).toMatch(/Node\.js v[\d.]+$/);
  expect(failureLine(stderr)).toBe(
    "Error: ENOENT: no such file or directory, open '/missing/settings.json'",
  );
});

test.each([
  [
    'Traceback (most recent call last):\n  File "a.py", line 1\nOSError: [Errno 30] Read-only\n',
    'OSError: [Errno 30] Read-only',
  ],
  [
    "thread 'main' panicked at a.rs:1:1:\nno config\nnote: run with `RUST_BACKTRACE=1` for a backtrace\n",
    'no config',
  ],
  [
    'panic: no config\n\ngoroutine 1 [running]:\nmain.main()\n\t/a.go:4 +0x25\nexit status 2\n',
    'panic: no config',
  ],
  ['error: retrying\ngiving up: the model is gone\n', 'giving up: the model is gone'],
  ['\n', null],
])('from the stderr output %j, picks %j as the cause of the failure', (stderr, line) => {
  expect(failureLine(stderr)).toBe(line);
});

/** Runs a check with and without the hooks of the test runners. */
import { spawnSync } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'vitest';
import { runCheck } from '../../src/features/runs/checks/io/run.ts';
import { fileBlobs } from '../../src/runtime/embedded/blobs.ts';
import { direct } from '../../src/runtime/embedded/exec.ts';
import { scratchProject } from '../manual/examples.ts';

export const TOOLS = join(process.env.XDG_CACHE_HOME ?? join(homedir(), '.cache'), 'skein-ci');

const withoutTimings = (bytes) =>
  Buffer.from(bytes)
    .toString()
    .replaceAll(/[\d.]+s\b|\(cached\)|"(?:Time|Elapsed)":[^,}]+/g, '#')
    .replaceAll(/={4,}/g, '====');

/**
 * Returns the verdict. With `isRepeatable`, also asserts that the hooks change neither the output
 * nor the exit code.
 */
export async function runHooked(command, files, env, isRepeatable = true) {
  const { directory } = scratchProject({ files });
  const temp = join(directory, '..', 'check-temp');
  mkdirSync(temp);
  const exec = async (argv, options) => {
    const hooked = await direct(argv, options);
    if (!isRepeatable) return hooked;
    const plain = spawnSync('/bin/sh', ['-c', command], { cwd: options.cwd, env: options.env });
    expect(withoutTimings(hooked.stdout)).toBe(withoutTimings(plain.stdout));
    expect(withoutTimings(hooked.stderr)).toBe(withoutTimings(plain.stderr));
    expect(hooked.exitCode).toBe(plain.status);
    return hooked;
  };
  return runCheck(
    { name: 'tests', command, directory: '', kind: 'tests', timeout: 240_000, source: '' },
    { directory, source: directory, temp },
    {
      exec,
      blobs: fileBlobs(join(temp, 'blobs')),
      sandbox: 'none',
      env: { ...process.env, ...env },
      passEnv: Object.keys(env),
      signal: new AbortController().signal,
    },
  );
}

/**
 * Returns a function that edits a repository of `files`, and returns the report of `skein check`.
 */
export function checkerOf(command, files, env) {
  const project = scratchProject({ git: true, files });
  return async (edits, flags = '') => {
    project.write({ ...files, ...edits });
    const { stdout, stderr } = await project.run(
      `${env} skein check --check '${command}' ${flags}`,
    );
    expect(stdout, stderr).toContain('"verdict"');
    return JSON.parse(stdout);
  };
}

/** Fleets in scratch directories, closed and removed when their test ends. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { onTestFinished } from 'vitest';
import { z } from 'zod';
import { fleet } from '../../../../src/features/fleet/index.ts';
import { defineContract } from '../../../../src/core/protocol/index.ts';
import { temporaryDirectory } from '../../../support/temporary.ts';

export const hasPython = spawnSync('python3', ['--version']).status === 0;
export const PYTHON_PACKAGE = join(import.meta.dirname, '../../../../python');
export const PYTHON_EXAMPLE = join(import.meta.dirname, '../../../../examples/python');

export const Ask = defineContract('test.intent.ask.v1', z.object({ text: z.string() }), {
  result: z.object({ text: z.string() }),
});
export const Job = defineContract('test.intent.job.v1', z.object({ text: z.string() }));
export const Note = defineContract('test.event.note.v1', z.object({ text: z.string() }));

export async function open(options, home = join(temporaryDirectory('fleet'), '.skein')) {
  const app = await fleet({ name: 'shop', ...options }).open({ home });
  onTestFinished(() => app.close());
  return app;
}

export async function outputsOf(app) {
  await app.settled();
  return (await app.outputs()).map(({ message }) => message.data);
}

/** A zombie that no init process collects counts as gone. */
export function isRunning(pid: number): boolean {
  return /^\s*[^Z\s]/.test(
    spawnSync('ps', ['-o', 'stat=', '-p', String(pid)], { encoding: 'utf8' }).stdout,
  );
}

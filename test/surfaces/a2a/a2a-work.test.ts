/**
 * Tasks of other agents before the protocol's own handler, with runs that end when the test says
 * so.
 */
import { execFileSync, spawn } from 'node:child_process';
import { once } from 'node:events';
import { setImmediate as settled } from 'node:timers/promises';
import * as core from '@a2a-js/sdk';
import * as server from '@a2a-js/sdk/server';
import { expect, it } from 'vitest';
import type { SurfaceRecords } from '../../../src/platform/surface-records.ts';
import { readProcessIdentity } from '../../../src/runtime/embedded/process-identity.ts';
import { DurableTaskStore, RunExecutor } from '../../../src/surfaces/a2a/run-executor.ts';
import type { Call, Calls } from '../../../src/surfaces/shared/calls.ts';
import { temporaryDirectory } from '../../support/temporary.ts';

const sdk = { ...core, ...server };

interface Started {
  readonly args: readonly string[];
  readonly end: (document: object | null) => void;
  isStopped: boolean;
}

/** `left`: what an earlier process had noted of the task `old`, at which it worked. */
async function serving(left: object | null = null, flags: readonly string[] = []) {
  const started: Started[] = [];
  const start = (args: readonly string[]): Call => {
    const document = new Promise<string>((resolve) => {
      started.push({ args, end: (said) => resolve(JSON.stringify(said)), isStopped: false });
    });
    const own = started.at(-1)!;
    return {
      document,
      run: new Promise(() => {}),
      stop: () => ((own.isStopped = true), own.end(null)),
    };
  };
  const words = { role: 'ROLE_USER', parts: [{ text: 'mend it' }] };
  const old = {
    id: 'old',
    status: { state: 'TASK_STATE_WORKING' },
    history: [words],
    metadata: left,
  };
  const kept = new Map(left === null ? [] : [['old', old]]);
  const put = async (key: string, value: typeof old): Promise<void> => void kept.set(key, value);
  const tasks = new DurableTaskStore(
    { before: new Map(kept), put } as unknown as SurfaceRecords,
    sdk,
  );
  const buses = new sdk.DefaultExecutionEventBusManager();
  const work = new RunExecutor({ sdk, calls: { start } as unknown as Calls, flags, tasks, buses });
  const handler = new sdk.DefaultRequestHandler(sdk.AgentCard.fromJSON({}), tasks, work, buses);
  const context = new sdk.ServerCallContext();
  await work.restore();
  await settled();
  return {
    started,
    state: (id: string) => kept.get(id)!.status.state,
    stored: (id: string) => JSON.stringify(kept.get(id)),
    send: async (taskId = '') => {
      const asked = {
        message: { ...words, taskId, messageId: crypto.randomUUID() },
        configuration: { returnImmediately: true },
      };
      const { id } = (await handler.sendMessage(
        sdk.SendMessageRequest.fromJSON(asked),
        context,
      )) as core.Task;
      return settled(id);
    },
    cancel: (id: string) =>
      Promise.race([handler.cancelTask({ id, tenant: '', metadata: {} }, context), settled()]),
    end: async (document: object | null) => {
      started.at(-1)!.end(document);
      await settled();
    },
  };
}

it('stops the run of a cancelled task, also after a second message for it', async () => {
  const { send, cancel, state, started } = await serving();
  const id = await send(await send());
  await cancel(id);
  expect(state(id)).toBe('TASK_STATE_CANCELED');
  expect(started).toMatchObject([{ isStopped: true }]);
});

it('cancels a queued task at once and leaves the others queued', async () => {
  const { send, cancel, end, state, started } = await serving();
  const [, second] = [await send(), await send(), await send()];
  await cancel(second);
  await settled();
  expect(state(second)).toBe('TASK_STATE_CANCELED');
  expect(started.length).toBe(1);
  await end(null);
  expect(started).toHaveLength(2);
});

it('stops the run that an earlier process began when its task is cancelled', async () => {
  const run = spawn('sleep', ['10']);
  const ended = once(run, 'exit');
  const { cancel } = await serving({
    run: '1',
    began: { at: '', by: readProcessIdentity(run.pid!) },
  });
  await cancel('old');
  expect(await ended).toEqual([null, 'SIGTERM']);
});

it('fails a recovered task whose patch cannot be created, and keeps serving', async () => {
  const { end, state } = await serving({ run: '1' });
  await end({ state: 'stored', summary: { phase: 'finished' } });
  await end({
    schema: 'skein.run-summary.v1',
    run: '1',
    landed: 1,
    repository: '/',
    base: { commit: 'a' },
    tip: { commit: 'b' },
  });
  await expect.poll(() => state('old'), { timeout: 10_000 }).toBe('TASK_STATE_FAILED');
});

it('completes a task whose patch is too large, and says how to get the patch', async () => {
  const repository = temporaryDirectory('a2a');
  const git = (args: string[], input = '') =>
    execFileSync('git', args, { cwd: repository, input, encoding: 'utf8' }).trim();
  git(['init', '--quiet']);
  const blob = git(['hash-object', '-w', '--stdin'], `${'x'.repeat(1023)}\n`.repeat(8200));
  const [base, tip] = [git(['mktree']), git(['mktree'], `100644 blob ${blob}\tlarge\n`)];
  const { send, end, state, stored } = await serving();
  const id = await send();
  const summary = {
    schema: 'skein.run-summary.v1',
    run: '1',
    landed: 1,
    tasks: [],
    exit: { why: 'landed' },
  };
  await end({ ...summary, repository, base: { commit: base }, tip: { commit: tip } });
  await expect.poll(() => state(id), { timeout: 30_000 }).toBe('TASK_STATE_COMPLETED');
  expect(stored(id)).toContain(
    `exceeds 8 MiB. In the repository, run: git diff --binary ${base} ${tip}`,
  );
});

it('resumes a run within the daily budget', async () => {
  const { end, started } = await serving({ run: '1' }, ['--agent=claude', '--max-cost-day=5']);
  await end({ state: 'stored', summary: { phase: 'stopped', reason: 'killed' } });
  expect(started.at(-1)!.args).toEqual(['resume', '1', '--max-cost-day=5']);
});

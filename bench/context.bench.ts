/**
 * The cost of a task: the prompt tokens that a real llama-server processes behind
 * `skein models serve`. The requests are recorded from `skein run` with scripted replies, and each
 * arm sends them to a fresh server. Needs llama-server and the full sandbox.
 */
import {
  hasLlamaServer,
  sumTokens,
  type Tokens,
  withLlamaServer,
} from '../examples/cost/llama-server.ts';
import { type ChatRequest, recordRun, withoutSharing } from '../examples/cost/record-run.ts';
import { scriptedTasks, withQuickCheck } from '../examples/cost/workload.ts';
import type { Measurement } from '../tools/bench/measurement.ts';
import { replayAgents } from './context/agents.ts';
import { assertChecksPassed, row, seededDraw } from './context/tasks.ts';

/** The requests of each attempt. */
type Conversations = readonly (readonly ChatRequest[])[];

const UNRELATED: ChatRequest = {
  messages: [{ role: 'user', content: 'Another client asks something else. '.repeat(40) }],
};

export default async function bench(): Promise<Measurement[]> {
  if (!hasLlamaServer()) throw new Error('this benchmark needs llama-server on the PATH');
  const attempts = await recordRun(scriptedTasks(seededDraw(1), 80).map(withQuickCheck), {});
  assertChecksPassed(attempts);
  const tasks = attempts.map(({ requests }) => requests);
  // Each arm uses one core, and tokens do not depend on the load, so two run at a time.
  const [unshared, { shared, eviction }] = await Promise.all([
    countEach(tasks.map((requests) => requests.map(withoutSharing))),
    countEach(tasks).then(async (counts) => ({
      shared: counts,
      eviction: await measureEviction(tasks.slice(0, 5)),
    })),
  ]);
  return [
    ...[5, 20, 80].map((n) =>
      row(`${n} tasks`, mean(shared.slice(0, n)), 'no shared prefix', mean(unshared.slice(0, n))),
    ),
    row('80 tasks', mean(shared), 'all tokens sent', mean(shared, 'sent')),
    ...eviction,
    ...(await measureAgents(tasks.slice(0, 4))),
  ];
}

const mean = (counts: readonly Tokens[], kind: keyof Tokens = 'processed'): number =>
  sumTokens(counts)[kind] / counts.length;

function countEach(conversations: Conversations, flags: readonly string[] = []): Promise<Tokens[]> {
  return withLlamaServer(flags, async (server) => {
    const counts: Tokens[] = [];
    for (const requests of conversations) counts.push(await server.count(requests));
    return counts;
  });
}

/** After each task, an unrelated request takes the server's only slot. */
async function measureEviction(tasks: Conversations): Promise<Measurement[]> {
  const measure = (...flags: string[]): Promise<number> =>
    withLlamaServer(['--parallel', '1', ...flags], async (server) => {
      const usesDisk = flags.includes('--slot-save-path');
      const counts: Tokens[] = [];
      for (const requests of tasks) {
        counts.push(await server.count(requests));
        if (usesDisk && counts.length === 1) await server.slot('save');
        await server.count([UNRELATED]);
        if (usesDisk) await server.slot('restore');
      }
      return mean(counts);
    });
  const lost = await measure('--cache-ram', '0');
  const name = `${tasks.length} tasks, evicted prefix kept`;
  return [
    row(`${name} in memory`, await measure(), 'not kept', lost),
    row(
      `${name} on disk`,
      await measure('--cache-ram', '0', '--slot-save-path', '.'),
      'not kept',
      lost,
    ),
  ];
}

/** If agents take turns, each request finds the previous agent's slot idle. */
async function measureAgents(tasks: Conversations): Promise<Measurement[]> {
  const setups = {
    'default slots': [],
    'one swapped slot': ['--parallel', '1', '--slot-prompt-similarity', '0'],
  };
  const rows: Measurement[] = [];
  for (const overlaps of [false, true]) {
    for (const [setup, flags] of Object.entries(setups)) {
      const measure = async (shares: boolean): Promise<number> => {
        const sent = shares ? tasks : tasks.map((requests) => requests.map(withoutSharing));
        const schedule = { agents: tasks.length, overlaps, shares };
        return (
          (await withLlamaServer(flags, (server) => replayAgents(server, sent, schedule)))
            .processed / tasks.length
        );
      };
      const name = `${tasks.length} tasks that ${overlaps ? 'overlap' : 'take turns'}, ${setup}`;
      const [shared, unshared] = await Promise.all([measure(true), measure(false)]);
      const measured = row(name, shared, 'no shared prefix', unshared);
      rows.push(
        overlaps ? measured : { ...measured, target: { ratio: flags.length === 0 ? 1.1 : 0.6 } },
      );
    }
  }
  return rows;
}

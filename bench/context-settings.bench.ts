/**
 * What the model agent's settings `map` and `prune` do to the prompt tokens that a real
 * llama-server processes. The replies are scripted. Each arm has a fresh server with one slot and
 * runs one task at a time. Needs llama-server and the full sandbox.
 */
import { withLlamaServer } from '../examples/cost/llama-server.ts';
import { recordRun } from '../examples/cost/record-run.ts';
import { type Reply, type ScriptedTask, scriptedTasks } from '../examples/cost/workload.ts';
import type { Measurement } from '../tools/bench/measurement.ts';
import { assertChecksPassed, seededDraw } from './context/tasks.ts';

interface Tokens {
  readonly name: string;
  readonly uncached: number;
  readonly all: number;
}

const CACHE_READ_PRICE = 0.1; // of the input price

/** `first` are calls that the model makes before those of its task. */
async function run(
  name: string,
  tasks: readonly ScriptedTask[],
  context: object,
  first: readonly Reply[] = [],
): Promise<Tokens> {
  const attempts = await recordRun(
    tasks.map((task) => ({
      ...task,
      attempts: task.attempts.map((calls) => [...first, ...calls]),
    })),
    context,
  );
  assertChecksPassed(attempts);
  const { sent, processed } = await withLlamaServer(['-np', '1'], (server) =>
    server.count(attempts.flatMap(({ requests }) => requests)),
  );
  return { name, uncached: processed, all: sent };
}

const priced = ({ uncached, all }: Tokens): number =>
  uncached + (all - uncached) * CACHE_READ_PRICE;

function row(
  what: string,
  of: (tokens: Tokens) => number,
  ours: Tokens,
  baseline: Tokens,
): Measurement {
  return {
    name: `${what}: ${ours.name}`,
    unit: '',
    samples: [of(ours)],
    baseline: { name: baseline.name, samples: [of(baseline)] },
  };
}

export default async function bench(): Promise<Measurement[]> {
  const short = scriptedTasks(seededDraw(1), 20);
  const neither = await run('neither', short, { share: false, prune: false });
  const both = await run('sharing and pruning', short, { share: true, prune: true });
  const shared = await run('sharing', short, { share: true, prune: false });
  const pruned = await run('pruning', short, { share: false, prune: true });
  const listing = await run('no map, one `list` per task', short, { map: 0 }, [['list', {}]]);
  const blind = await run('no map, no `list`', short, { map: 0 });
  const long = scriptedTasks(seededDraw(24), 2, 24);
  const longNeither = await run('neither', long, { share: false, prune: false });
  const longShared = await run('sharing', long, { share: true, prune: false });
  const longBoth = await run('sharing and pruning', long, { share: true, prune: true });
  const uncached = (tokens: Tokens): number => tokens.uncached;
  const SHORT = '20 short tasks, uncached tokens';
  const LONG = '2 long tasks, uncached tokens';
  return [
    { ...row(SHORT, uncached, both, neither), target: { ratio: 0.5 } },
    row(SHORT, uncached, pruned, neither),
    row(SHORT, uncached, shared, listing),
    row(SHORT, uncached, shared, blind),
    row('20 short tasks, price', priced, shared, listing),
    row('20 short tasks, price', priced, shared, blind),
    row(LONG, uncached, longShared, longNeither),
    row(LONG, uncached, longBoth, longShared),
    row('2 long tasks, all prompt tokens', ({ all }) => all, longBoth, longShared),
    row('2 long tasks, price', priced, longBoth, longShared),
  ];
}

/**
 * Prompt tokens that a real llama-server must evaluate for a run of the model agent, with and without the shared prefix and pruning.
 * Every request of `skein run` goes to the server, whose cache is on in every arm, and the reply comes from a script. Each arm has a
 * fresh server and runs one task at a time, so the counts do not depend on the machine. Needs llama-server and the full sandbox.
 */
import { writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { skein } from '../test/features/run/process.ts';
import { repository } from '../test/features/run/repositories.ts';
import { clearLeavings } from '../test/leavings.ts';
import { calls, endpoint, says } from '../test/features/run/model-agent/endpoint.ts';
import type { Measurement } from '../tools/bench/measurement.ts';
import { startCounter } from './context/counter.ts';
import { FILES, type Reply, type ScriptedTask, scriptedTasks } from './context/workload.ts';

interface Tokens {
  readonly name: string;
  readonly uncached: number;
  readonly all: number;
}

const CACHE_READ_PRICE = 0.1; // of the input price

/** `first` are calls that the model makes before those of its task. */
async function run(name: string, tasks: readonly ScriptedTask[], context: object, first: readonly Reply[] = []): Promise<Tokens> {
  const top = repository('bench-context', FILES);
  const counter = await startCounter(dirname(top), Object.values(FILES).join('\n'));
  const failed = Promise.withResolvers<never>();
  let all = 0;
  let cached = 0;
  const server = await endpoint((response, sent) => {
    const { messages } = sent.body;
    const task = tasks.find(({ id }) => String(messages[1]!.content).includes(`Task ${id}: `))!;
    const reply = [...first, ...task.replies][messages.filter(({ role }) => role === 'assistant').length];
    const answer = async (): Promise<void> => {
      const usage = await counter.count(sent.body);
      if (reply === undefined && messages.at(-1)!.content !== 'all of them pass')
        throw new Error(`the check of ${task.id} did not pass`);
      all += usage.prompt_tokens;
      cached += usage.prompt_tokens_details.cached_tokens;
      (reply === undefined ? says('The function is marked as deprecated.') : calls(reply))(response, sent);
    };
    answer().catch(failed.reject);
  });
  try {
    const agents = { scripted: { model: 'openai-compatible/tiny', baseUrl: server.url, context } };
    writeFileSync(join(top, 'skein.yaml'), JSON.stringify({ agents, limits: { minutes: 30 } }));
    writeFileSync(join(top, 'tasks.json'), JSON.stringify(tasks.map(({ id, title, checks }) => ({ id, title, checks }))));
    const args = ['run', 'tasks.json', '--agent', 'scripted', '--check', 'true', '--max-agents', '1'];
    const { document, out } = await Promise.race([skein(top, args).ended, failed.promise]);
    if (document.landed !== tasks.length) throw new Error(`${name}: not every task landed: ${out.slice(0, 2000)}`);
    return { name, uncached: all - cached, all };
  } finally {
    await server.close();
    await counter.close();
    clearLeavings();
  }
}

const priced = ({ uncached, all }: Tokens): number => uncached + (all - uncached) * CACHE_READ_PRICE;

function row(what: string, of: (tokens: Tokens) => number, ours: Tokens, baseline: Tokens): Measurement {
  return {
    name: `${what}: ${ours.name}`,
    unit: '',
    samples: [of(ours)],
    baseline: { name: baseline.name, samples: [of(baseline)] },
  };
}

export default async function bench(): Promise<Measurement[]> {
  const short = scriptedTasks(20, 1);
  const neither = await run('neither', short, { share: false, prune: false });
  const both = await run('sharing and pruning', short, { share: true, prune: true });
  const shared = await run('sharing', short, { share: true, prune: false });
  const pruned = await run('pruning', short, { share: false, prune: true });
  const listing = await run('no map, one `list` per task', short, { map: 0 }, [['list', {}]]);
  const blind = await run('no map, no `list`', short, { map: 0 });
  const long = scriptedTasks(2, 24);
  const longNeither = await run('neither', long, { share: false, prune: false });
  const longShared = await run('sharing', long, { share: true, prune: false });
  const longBoth = await run('sharing and pruning', long, { share: true, prune: true });
  const uncached = (tokens: Tokens): number => tokens.uncached;
  const SHORT = '20 short tasks, uncached tokens';
  const LONG = '2 long tasks, uncached tokens';
  return [
    { ...row(SHORT, uncached, both, neither), target: { ratio: 0.5 } },
    row(SHORT, uncached, shared, neither),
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

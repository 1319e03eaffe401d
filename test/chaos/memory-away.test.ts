/** What a real host finds that was away while the others cut their logs. */
import { setTimeout as after } from 'node:timers/promises';
import { afterEach, describe, expect, it } from 'vitest';
import { type Memory, type MemoryOptions, openMemory } from '../../src/entry/index.ts';
import { memoryIdentity } from '../../src/features/memory/open.ts';
import { memory } from '../../src/core/contracts/index.ts';
import { committedRecords } from '../../src/features/memory/open.ts';
import { until } from '../support/poll.ts';
import { temporaryDirectory } from '../support/temporary.ts';

const opened: { close(): unknown }[] = [];
afterEach(async () => {
  for (const each of opened.splice(0).toReversed()) await each.close();
});

async function open(
  home: string,
  host: string,
  agent: string,
  more: Partial<MemoryOptions> = {},
): Promise<Memory> {
  const one = await openMemory({
    home,
    host,
    agent: `agent:memory/${agent}`,
    peers: 'machine',
    ...more,
  });
  opened.push(one);
  return one;
}

const findByText = (of: Memory, text: string) =>
  of.engrams().find((each) => each.text === text && !each.archived);

describe('a memory replica that is offline for a long time', () => {
  it('catches up on its return, without blocking log compaction on other replicas', async ({
    annotate,
  }) => {
    await annotate('writes a thousand revisions on two hosts');
    const home = temporaryDirectory('away');
    // What is superseded today may go today.
    const config = { retention: -86_400_000, evictAfter: 2000, syncEvery: 100 };
    const names = ['one', 'two', 'three'];
    const identities = await Promise.all(names.map((host) => memoryIdentity({ home, host })));
    const start = async (host: string): Promise<Memory> => {
      const one = await open(home, host, 'ann', { config });
      expect((await one.replicate('agent/ann', identities)).ok).toBe(true);
      return one;
    };
    const [a, b, c] = [await start('one'), await start('two'), await start('three')];
    const id = await a.learn({ text: 'count 0' });
    await until(() => findByText(c, 'count 0'));
    await c.close();
    opened.splice(opened.indexOf(c), 1);
    const alone = await open(home, 'three', 'ann', { config, peers: 'none' });
    await alone.learn({ text: 'said while away' });
    await alone.close();
    opened.splice(opened.indexOf(alone), 1);
    await Promise.all(
      Array.from({ length: 1500 }, (_, i) =>
        a.say(memory.ReviseIntent, { id, text: `count ${i + 1}` }),
      ),
    );
    await until(() => findByText(b, 'count 1500'));
    await until(async () => {
      await a.learn({ text: 'tick' }); // cuts come with what is written
      await after(100);
      return [...committedRecords({ home, host: 'one' })].some(({ key }) => key.includes('/cut.'));
    });
    const back = await start('three');
    await until(
      () =>
        findByText(back, 'count 1500') &&
        findByText(a, 'said while away') &&
        findByText(back, 'said while away'),
    );
  });
});

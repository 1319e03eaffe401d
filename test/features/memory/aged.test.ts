import { cpSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { committedRecords } from '../../../src/features/memory/open.ts';
import { openMemory, sharing } from '../../../src/entry/index.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { filesContaining, syncReplicas } from './meet.ts';

const sync = (a, b) =>
  syncReplicas({ home: a }, { home: b }, [sharing({ home: a }), sharing({ home: b })]);

async function within(home, work, config = {}) {
  const memory = await openMemory({ home, config });
  try {
    return await work(memory);
  } finally {
    await memory.close();
  }
}

const texts = (home) =>
  within(home, (memory) =>
    memory
      .engrams()
      .map(({ text }) => text)
      .toSorted(),
  );

describe('memories that compacted their logs before they met', () => {
  it('merge in one sync, and an erasure afterwards reaches the compacted logs of both', async () => {
    const [a, b] = [temporaryDirectory('a'), temporaryDirectory('b')];
    const age = (name) => async (memory) => {
      const id = await memory.learn({ text: `the password of ${name}` });
      const counter = await memory.learn({ text: 'count' });
      for (let i = 0; i < 11; i++) {
        await Promise.all(
          Array.from({ length: 100 }, (_, j) =>
            memory.revise(counter, { text: `count ${i}.${j}` }),
          ),
        );
      }
      await memory.revise(counter, { text: `counted in ${name}` });
      await memory.settled({ cut: true });
      return id;
    };
    const id = await within(a, age('alpha'), { retention: -86_400_000 });
    await within(b, age('beta'), { retention: -86_400_000 });
    const isCompacted = (home) =>
      [...committedRecords({ home })].some(({ key }) => key.includes('/cut.'));
    expect([a, b].map(isCompacted)).toEqual([true, true]);
    expect((await sync(a, b)).results).toMatchObject([{ outcome: 'merged', received: 1103 }]);
    const all = [
      'counted in alpha',
      'counted in beta',
      'the password of alpha',
      'the password of beta',
    ];
    expect(await texts(a)).toEqual(all);
    expect(await texts(b)).toEqual(all);
    await within(b, (memory) => memory.erase(id));
    await sync(b, a);
    expect(filesContaining(a, 'password of alpha')).toEqual([]);
    expect(filesContaining(b, 'password of alpha')).toEqual([]);
  });
});

describe('a memory and a copy of its directory', () => {
  it('write to different logs, so that neither loses anything', async () => {
    const [a, copy] = [temporaryDirectory('a'), temporaryDirectory('copy')];
    await within(a, (memory) => memory.learn({ text: 'before' }));
    cpSync(a, copy, { recursive: true });
    const ids = await within(a, (one) =>
      within(copy, (other) =>
        Promise.all([one.learn({ text: 'original' }), other.learn({ text: 'copy' })]),
      ),
    );
    expect(ids[0]).not.toBe(ids[1]);
    expect((await sync(a, copy)).results).toMatchObject([{ outcome: 'merged' }]);
    const all = ['before', 'copy', 'original'];
    expect(await texts(a)).toEqual(all);
    expect(await texts(copy)).toEqual(all);
  });
});

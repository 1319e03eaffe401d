import { describe, expect, it } from 'vitest';
import * as Y from 'yjs';
import { hex, seededRandom } from '../../../src/core/kernel/index.ts';
import type { CustomFold, Value } from '../../../src/features/memory/core/index.ts';
import { cheapCrypto, emptyScope, keysOf, pull, writerOf } from '../../fixtures/memory-replica.ts';

import { openMemory } from '../../../src/entry/index.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { syncReplicas } from './meet.ts';

const NOW = 1_800_000_000_000;
const TEXT = 'yjs 13 text: merged updates of the live writes';

/**
 * Text that several edit: every write is the whole document as an update, and live are those that
 * nobody has merged yet.
 */
const mergedText: CustomFold = (values) =>
  Y.mergeUpdatesV2(values.filter((each) => each instanceof Uint8Array));

const terms = {
  name: 'collective/notes',
  fields: [{ name: 'body', kind: { custom: TEXT } }],
} as const;

function textOf(value: Value): string {
  const doc = new Y.Doc();
  Y.applyUpdateV2(doc, value as Uint8Array);
  return doc.getText('body').toJSON();
}

describe('text as a custom fold over Yjs', () => {
  it('matches plain Yjs on every replica, keeping both of two concurrent edits', () => {
    for (let seed = 0; seed < 20; seed++) {
      const random = seededRandom(`yjs/${seed}`);
      const crypto = cheapCrypto();
      const replicas = [0, 1, 2].map((n) => {
        const scope = emptyScope(crypto, terms, { folds: new Map([[TEXT, mergedText]]) });
        return { scope, writer: writerOf(scope, keysOf(crypto, n), 0), n };
      });
      const alone = new Y.Doc(); // hears of every edit at once
      const [first] = replicas as [(typeof replicas)[number]];
      const start = new Y.Doc();
      start.clientID = 1;
      start.getText('body').insert(0, 'start');
      const written = first.writer.create(
        [{ field: 'body', set: Y.encodeStateAsUpdateV2(start) }],
        NOW,
      );
      if (!written.ok) throw new Error(written.message);
      Y.applyUpdateV2(alone, Y.encodeStateAsUpdateV2(start));
      first.writer.sign();
      for (const each of replicas) pull(each.scope, first.scope, NOW);
      const dot = first.scope.toGlobalDot(written.record);
      for (let i = 0; i < 20; i++) {
        const { scope, writer, n } = replicas[random.below(3)]!;
        const record = scope.toLocalDot(dot)!;
        if (random.chance(0.4)) {
          pull(scope, replicas[random.below(3)]!.scope, NOW + i);
          continue;
        }
        const doc = new Y.Doc();
        doc.clientID = 100 + n * 1000 + i;
        Y.applyUpdateV2(doc, scope.read(record)!.fields.get('body')!.value as Uint8Array);
        doc.getText('body').insert(random.below(doc.getText('body').length + 1), `<${n}.${i}>`);
        const update = Y.encodeStateAsUpdateV2(doc);
        Y.applyUpdateV2(alone, update);
        expect(writer.update(record, [{ field: 'body', set: update }], NOW + i).ok).toBe(true);
        writer.sign();
      }
      for (let round = 0; round < 2; round++) {
        for (const to of replicas) {
          for (const from of replicas) if (to !== from) pull(to.scope, from.scope, NOW + 100);
        }
      }
      const shown = replicas.map(({ scope }) =>
        scope.read(scope.toLocalDot(dot)!)!.fields.get('body')!,
      );
      expect(new Set(shown.map(({ value }) => hex(value as Uint8Array))).size, `seed ${seed}`).toBe(
        1,
      );
      expect(textOf(shown[0]!.value), `seed ${seed}`).toBe(alone.getText('body').toJSON());
    }
  });
});

describe('a Yjs document in a memory', () => {
  it('merges offline edits from two replicas, and refuses writes without Yjs', async ({
    annotate,
  }) => {
    await annotate('opens two stores several times');
    const agent = 'agent:memory/ann';
    const [a, b] = [
      { home: temporaryDirectory('a'), agent, yjs: Y },
      { home: temporaryDirectory('b'), agent, yjs: Y },
    ] as const;
    const write = async (plan: typeof a, id: string, at: number, words: string): Promise<void> => {
      const opened = await openMemory(plan);
      const doc = new Y.Doc();
      const before = opened.document(id);
      if (before !== null) Y.applyUpdateV2(doc, before);
      doc.getText().insert(at, words);
      await opened.write(id, Y.encodeStateAsUpdateV2(doc));
      await opened.close();
    };
    const read = async (plan: typeof a, id: string): Promise<string> => {
      const opened = await openMemory(plan);
      const doc = new Y.Doc();
      Y.applyUpdateV2(doc, opened.document(id)!);
      await opened.close();
      return doc.getText().toJSON();
    };
    const opened = await openMemory(a);
    const id = await opened.learn({ text: 'what to take along' });
    await opened.close();
    await write(a, id, 0, 'a rope');
    await syncReplicas(a, b, [['agent/ann'], []]);
    await write(a, id, 6, ', a lamp');
    await write(b, id, 0, 'water, ');
    const { yjs: _, ...without } = b;
    const careless = await openMemory(without);
    await expect(careless.write(id, new Uint8Array(2))).rejects.toThrow('pass the yjs option');
    await careless.close();
    await syncReplicas(a, b, [['agent/ann'], []]);
    expect(await read(a, id)).toBe('water, a rope, a lamp');
    expect(await read(b, id)).toBe('water, a rope, a lamp');
  });
});

/** Erasure and redaction on real stores. Each test looks for the text in the files. */
import { DatabaseSync } from 'node:sqlite';
import { describe, expect, it } from 'vitest';
import {
  forgetMemory,
  type Memory,
  type MemoryOptions,
  openMemory,
  sharing,
} from '../../../src/entry/index.ts';
import { dropScope } from '../../../src/features/memory/open.ts';
import { memory } from '../../../src/core/contracts/index.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { skein } from '../../surfaces/cli/fake.ts';
import { filesHolding } from './erased-text.ts';
import { syncReplicas } from './meet.ts';

const WORD = 'Zorblaxian';
const text = `customer ${WORD} pays late`;
const replica = (name = 'ann'): MemoryOptions => ({
  home: temporaryDirectory(name),
  agent: `agent:memory/${name}`,
});
const sync = (a: MemoryOptions, b: MemoryOptions) => syncReplicas(a, b, [sharing(a), sharing(b)]);
const filesWithWord = (...all: MemoryOptions[]) =>
  all.flatMap(({ home }) => filesHolding(home, WORD));
const texts = (options: MemoryOptions) =>
  using(options, (opened) => opened.engrams().map((each) => each.text));

async function using<T>(
  options: MemoryOptions,
  use: (opened: Memory) => T | Promise<T>,
): Promise<T> {
  const opened = await openMemory(options);
  try {
    return await use(opened);
  } finally {
    await opened.close();
  }
}

async function cli({ home }: MemoryOptions, ...words: string[]) {
  const { code, out, err } = await skein(['memory', ...words, '--home', home, '--json'], {
    env: {},
  }).done;
  return { code, said: out + err, json: JSON.parse(out === '' ? '{}' : out) };
}

describe('erasing on a replica that did not write the memory', () => {
  it('propagates to the author, concurrent revisions, copies and a clone of a stale replica', async ({
    annotate,
  }) => {
    await annotate('syncs three stores several times');
    const [a, b, clone] = [replica(), replica(), replica()];
    const id = await using(a, (opened) => opened.learn({ text, tags: [WORD] }));
    await sync(a, b);
    await using(b, async (opened) => {
      expect(await opened.erase(id)).toEqual([]);
      expect(filesWithWord(b), 'while it is open').toEqual([]);
    });
    await using(a, async (opened) => {
      await opened.revise(id, { text: `${text} again` });
      await opened.promote(id, 'universal');
      await opened.learn({ text: 'this one stays' });
    });
    await sync(a, clone);
    expect(filesWithWord(clone)).not.toEqual([]);
    await sync(clone, b);
    await sync(b, a);
    expect(filesWithWord(a, b, clone)).toEqual([]);
    expect(await Promise.all([a, b, clone].map(texts))).toEqual([
      ['this one stays'],
      ['this one stays'],
      ['this one stays'],
    ]);
  });
});

describe('erasing a memory', () => {
  it('reaches a copy that another agent accepted, and what that agent published of it', async ({
    annotate,
  }) => {
    await annotate('syncs two stores several times');
    const [ann, ben] = [replica(), replica('ben')];
    await sync(ann, ben);
    const id = await using(ann, async (opened) => {
      const learned = await opened.learn({ text });
      await opened.share([learned], ben.agent!);
      return learned;
    });
    await sync(ann, ben);
    await using(ben, async (opened) => {
      await opened.accept((await opened.offers())[0]!, 1000);
      await opened.promote(opened.engrams()[0]!.id, 'universal');
    });
    expect(await using(ann, (opened) => opened.forget([id]))).toMatchObject({
      erased: [id],
      recipients: [ben.agent],
    });
    await sync(ann, ben);
    await using(ben, () => {});
    expect(filesWithWord(ann, ben)).toEqual([]);
  });

  it('reaches withdrawn memories and copies, consolidated text, conflicts and merged conflicts', async ({
    annotate,
  }) => {
    await annotate('scans the files after each erasure');
    const home = replica();
    const withdrawn = await using(home, async (opened) => {
      const id = await opened.learn({ text });
      await opened.retract(await opened.promote(id, 'universal'));
      await opened.retract(id);
      return id;
    });
    await using(home, async (opened) => {
      const erases = async (id: string, copies: number) => {
        expect(filesWithWord(home)).not.toEqual([]);
        expect(await opened.forget([id])).toMatchObject({ erased: [id], copies, kept: [] });
        expect(filesWithWord(home)).toEqual([]);
      };
      await erases(withdrawn, 1);

      const [first] = [
        await opened.learn({ text }, { agent: opened.agent, idempotencyKey: 'k' }),
        await opened.learn({ text }),
      ];
      await opened.consolidate();
      await expect
        .poll(() => opened.engrams().filter(({ archived }) => archived), { timeout: 30_000 })
        .toHaveLength(2);
      await opened.recall({ text: WORD });
      await opened.buildContext({ tokens: 100, text: WORD });
      await erases(first, 2);

      const fact = { subject: 'payer', relation: 'is' };
      const side = await opened.learn({ text, ...fact, object: WORD });
      await opened.learn({
        text: 'another customer pays',
        ...fact,
        object: 'other',
        tags: ['other'],
      });
      expect(await opened.conflicts()).toHaveLength(1);
      await erases(side, 0);

      const loser = await opened.learn({ text, ...fact, object: WORD });
      await opened.learn({ text: 'a third one pays', ...fact, object: 'third', tags: ['third'] });
      await opened.resolve((await opened.conflicts())[0]!.id, { take: 'merge' });
      await opened.forget([loser]);
      expect(filesWithWord(home)).toEqual([]);
    });
  });
});

describe('skein memory forget', () => {
  it('erases several memories while a program has the store open, and exits with 1 if related memories remain', async ({
    annotate,
  }) => {
    await annotate('runs several commands');
    const home = replica();
    await using(home, async (opened) => {
      const ids = [await opened.learn({ text }), await opened.learn({ text: `${WORD} again` })];
      await opened.promote(ids[0]!, 'universal');
      expect(await cli(home, 'forget', ids[0]!, 'nonsense')).toMatchObject({ code: 2 });
      expect(await cli(home, 'forget', ids[0]!, '--all')).toMatchObject({ code: 2 });
      expect(opened.engrams()).toHaveLength(3);
      expect(await cli(home, 'forget', ...ids)).toMatchObject({
        code: 0,
        json: { erased: ids, copies: 1, kept: [] },
      });
      expect(filesWithWord(home)).toEqual([]);

      const [one, twin] = [await opened.learn({ text }), await opened.learn({ text })];
      const json = { erased: [one], missing: [ids[0]], sameText: [twin] };
      expect(await cli(home, 'forget', ids[0]!, one)).toMatchObject({ code: 1, json });

      const other = await opened.learn({ text });
      const joined = await opened.learn({ text, sources: [twin, other] });
      await opened.archive(other);
      const kept = { erased: [joined], kept: [twin], notErased: [{ id: twin, reason: 'in-use' }] };
      expect(await cli(home, 'forget', joined)).toMatchObject({ code: 1, json: kept });
    });
  });

  it('changes nothing that needs exclusive access while a program has the memory open', async ({
    annotate,
  }) => {
    await annotate('runs several commands');
    const home = replica();
    await using(home, async (opened) => {
      await opened.learn({ text: 'before' });
      expect(() => forgetMemory(home)).toThrow(`process ${process.pid} has it open`);
      const results = await Promise.all(
        [['forget', '--all'], ['forget', '--scope', 'agent/ann'], ['rekey']].map((words) =>
          cli(home, ...words),
        ),
      );
      for (const { code, said } of results) {
        expect(code > 0).toBe(true);
        expect(said).toEqual(expect.stringContaining('exclusive access'));
      }
      await opened.learn({ text: 'after' });
    });
    expect(await texts(home)).toEqual(['before', 'after']);
    forgetMemory(home);
    expect(await texts(home)).toEqual([]);
  });
});

it('skein memory gc erases archived duplicates, but keeps the memory that consolidated them and a copy in a shared scope', async ({
  annotate,
}) => {
  await annotate('runs a command');
  const home = replica();
  await using(home, async (opened) => {
    await opened.promote(await opened.learn({ text }), 'universal');
    await opened.learn({ text });
    await opened.consolidate();
    await expect.poll(() => opened.archivedBefore(Date.now()), { timeout: 30_000 }).toHaveLength(2);
    expect(await cli(home, 'gc', '--days', '0')).toMatchObject({ code: 0, json: { erased: 2 } });
  });
  expect(await texts(home)).toEqual([text, text]);
});

it('a redacted copy in a shared scope does not leak the redacted word to other replicas', async ({
  annotate,
}) => {
  await annotate('syncs two stores');
  const [ann, ben] = [replica(), replica('ben')];
  await using(ann, async (opened) => {
    const fields = {
      subject: WORD.toUpperCase(),
      relation: WORD,
      object: WORD,
      tags: [WORD],
      document: btoa(WORD),
    };
    const id = await opened.learn({ text, ...fields });
    const episode = await opened.experience({
      events: [{ id: WORD, at: 1, text }],
      links: [{ kind: WORD, to: id }],
    });
    expect(await cli(ann, 'share', id, '--scope', 'universal', '--redact', WORD)).toMatchObject({
      code: 0,
    });
    await opened.promote(episode, 'universal', { redact: [WORD] });
  });
  await sync(ann, ben);
  expect(await texts(ben)).toEqual([
    'customer [redacted] pays late',
    'customer [redacted] pays late',
  ]);
  expect(filesWithWord(ben)).toEqual([]);
});

it('an agent that does not operate the memory cannot reach the private scope of another', async () => {
  await using(replica(), async (opened) => {
    const id = await opened.learn({ text });
    const eve = 'agent:memory/eve';
    const link = await opened.learn(
      { text: 'customer list', links: [{ kind: 'see', to: id }] },
      { agent: eve },
    );
    expect(
      (await opened.recall({ text: 'customer', hops: 2 }, { agent: eve })).found.map(
        (each) => each.id,
      ),
    ).toEqual([link]);
    await expect(opened.recall({ scopes: ['agent/ann'] }, { agent: eve })).rejects.toThrow(
      'may not read',
    );
    const answers = await Promise.all([
      opened.say(memory.PromoteIntent, { id, scope: 'universal' }, eve),
      opened.say(memory.ShareIntent, { ids: [id], with: eve, permission: 'read' }, eve),
      opened.say(memory.LearnIntent, { text: 'derived', sources: [id] }, eve),
      opened.say(memory.EraseIntent, { id }, eve),
    ]);
    for (const answer of answers) expect(answer).toMatchObject({ ok: false, reason: 'not-found' });
  });
});

it("removing another agent's scope also removes the copies that SQLite left in unused space", async () => {
  const ann = replica();
  await using({ ...ann, agent: 'agent:memory/eve' }, (opened) => opened.learn({ text }));
  const store = new DatabaseSync(filesWithWord(ann).find((path) => path.endsWith('store.db'))!);
  // Moving a row leaves such a copy only with some page layouts. A dropped table always does.
  store.exec('PRAGMA secure_delete = OFF; CREATE TABLE moved (text)');
  store.prepare('INSERT INTO moved VALUES (?)').run(text.repeat(20_000));
  store.exec('DROP TABLE moved');
  store.close();
  expect(await dropScope(ann, 'agent/eve')).toBe(1);
  expect(filesWithWord(ann)).toEqual([]);
});

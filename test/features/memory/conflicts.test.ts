/**
 * Conflicts through the public API and the command line: what stays visible, merge functions, and
 * mistaken input.
 */
import { duplexPair } from 'node:stream';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { openMemory, sharing, syncOverStream } from '../../../src/features/memory/index.ts';
import { eventually } from '../../support/poll.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { command } from './commands.ts';

vi.setConfig({ testTimeout: 120_000 });

async function open(options) {
  const memory = await openMemory({ home: temporaryDirectory('conflict'), ...options });
  onTestFinished(() => memory.close());
  return memory;
}

async function using(options, use) {
  const memory = await openMemory(options);
  // oxlint-disable-next-line typescript/no-misused-promises -- `finally` awaits it
  return Promise.resolve(use(memory)).finally(() => memory.close());
}

function sync(a, b) {
  const [near, far] = duplexPair();
  const end = (line, options, role) =>
    syncOverStream({ readable: line, writable: line }, options, sharing(options), role, {
      pair: true,
    });
  return Promise.all([end(near, a, 'asks'), end(far, b, 'serves')]);
}

/** Two replicas that have revised each of the memories apart, and synced. */
async function revisedApart(learned, options = {}, textOf = (word, i) => `${word} deploy ${i}`) {
  const [a, b] = ['a', 'b'].map((name) => ({ home: temporaryDirectory(name), ...options }));
  const ids = await using(a, (memory) =>
    Promise.all(learned.map((each) => memory.learn({ text: 'deploy', ...each }))),
  );
  await sync(a, b);
  for (const [replica, word] of [
    [a, 'never'],
    [b, 'always'],
  ]) {
    await using(replica, (memory) =>
      Promise.all(ids.map((id, i) => memory.revise(id, { text: textOf(word, i) }))),
    );
  }
  await sync(a, b);
  return { a, b, ids };
}

const fact = (subject, object) => ({
  text: `${subject} is ${object}`,
  subject,
  relation: 'is',
  object,
});

function warnings() {
  const spy = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
  onTestFinished(() => spy.mockRestore());
  return () => spy.mock.calls.map(([message]) => message).join('\n');
}

describe('concurrent revisions', () => {
  it('stay visible on both replicas until a merge function that is opened later resolves them', async () => {
    const long = (word, i) => `${word} deploy ${i} ${'.'.repeat(3000)} end`;
    const { a, b, ids } = await revisedApart([{}, { type: 'procedural' }], {}, long);
    for (const replica of [a, b]) {
      await using(replica, async (memory) => {
        expect(await memory.conflicts()).toMatchObject([{ kind: 'value' }, { kind: 'value' }]);
        for (const [i, id] of ids.entries()) {
          expect(memory.get(id).values.toSorted()).toEqual([long('always', i), long('never', i)]);
        }
      });
    }
    const onConflict = ({ sides }) =>
      sides
        .map(({ text }) => text)
        .toSorted()
        .join(' / ');
    await using({ ...a, onConflict }, (memory) =>
      eventually(async () => expect(await memory.conflicts()).toEqual([])),
    );
    await sync(a, b);
    await using(b, (memory) => {
      const text = `${long('always', 0)} / ${long('never', 0)}`;
      expect(memory.get(ids[0])).toMatchObject({ text, contested: false, author: memory.agent });
    });
  });

  it('are merged by a custom rule, and stay open where it throws, loops or returns no text', async () => {
    const warned = warnings();
    const custom = (answers) => {
      const texts = answers.map(({ text }) => text).toSorted();
      if (texts[0].endsWith('1')) throw new Error('no idea');
      if (texts[0].endsWith('2')) return 42;
      return texts.join(' or ');
    };
    const { a, ids } = await revisedApart([{}, {}, {}], {
      config: { conflicts: { value: { custom } } },
    });
    await using(a, async (memory) => {
      expect(ids.map((id) => memory.get(id).contested)).toEqual([false, true, true]);
      expect(memory.get(ids[0]).text).toBe('always deploy 0 or never deploy 0');
      expect(await memory.conflicts()).toHaveLength(2);
    });
    expect(warned()).toMatch(/no idea/);
    expect(warned()).toMatch(/it returned 42/);
    const { checkedRules } = await import('../../../src/features/memory/merge-functions.ts');
    const loop = () => {
      for (;;);
    };
    expect(checkedRules('test', { value: { custom: loop } }).value.custom([{ dot: 'x' }])).toBe('');
    expect(warned()).toMatch(/timed out/);
  });
});

describe('onConflict', () => {
  it('merges the values of a fact', async () => {
    const onConflict = ({ sides }) => ({
      text: 'the highest',
      object: String(Math.max(...sides.map(({ object }) => +object))),
    });
    const memory = await open({ onConflict });
    for (const port of ['90', '80']) await memory.learn(fact('port', port));
    await eventually(() =>
      expect(memory.engrams().filter(({ archived }) => !archived)).toMatchObject([
        { text: 'the highest', object: '90' },
      ]),
    );
  });

  it('leaves the conflict open when it throws, hangs or returns nonsense, and the memory keeps working', async () => {
    const warned = warnings();
    const results = [
      42,
      '',
      ' ',
      { side: 5 },
      { take: 'remote' },
      { txt: 'x' },
      { text: 1n },
      () => {},
      'x'.repeat(20_000),
    ];
    const onConflict = vi.fn(({ about }) => {
      if (about.startsWith('throws')) throw new Error('no idea');
      return about.startsWith('hangs') ? new Promise(() => {}) : results[Number.parseInt(about)];
    });
    const memory = await open({ onConflict });
    const subjects = [
      'throws',
      ...results.keys(),
      ...Array.from({ length: 70 }, (_, i) => `hangs ${i}`),
    ].map(String);
    await Promise.all(
      subjects.flatMap((subject) =>
        ['a', 'b'].map((object) => memory.learn(fact(subject, object))),
      ),
    );
    await eventually(() => expect(warned().match(/stays open/g)).toHaveLength(results.length + 1));
    expect(await memory.conflicts()).toHaveLength(subjects.length);
    expect((await memory.recall({ text: 'throws' })).found).toMatchObject([
      { contested: true },
      { contested: true },
    ]);
    await memory.close();
  });
});

describe('facts', () => {
  const keepsValues = { config: { conflicts: { belief: 'fork' } } };

  it('conflict whatever the case, spacing or Unicode form of their subject', async () => {
    const memory = await open(keepsValues);
    await memory.learn(fact('Café  Version', '22'));
    await memory.learn(fact('cafe\u0301 version', '24'));
    expect(await memory.conflicts()).toMatchObject([{ sides: [{}, {}] }]);
  });

  it('stay in conflict however often one value is learned again, and one resolution settles all the repeats', async () => {
    const memory = await open(keepsValues);
    const old = await memory.learn(fact('port', '80'));
    for (let i = 0; i < 40; i++) await memory.learn(fact('port', '90'));
    const [{ id, sides }] = await memory.conflicts();
    await memory.resolve(id, { side: sides.findIndex((side) => side.id === old) });
    await memory.settled();
    expect(await memory.conflicts()).toEqual([]);
    expect(memory.engrams().filter(({ archived }) => !archived)).toMatchObject([{ id: old }]);
  });
});

describe('invalid input', () => {
  it('to skein memory resolve is refused rather than stored as text, while a --fact value may contain "="', async () => {
    const home = temporaryDirectory('resolve');
    const memory = await open({ home });
    await command(home, 'learn', 'one', '--fact', 'flags = --size=1');
    await command(home, 'learn', 'two', '--fact', 'flags=a=b', '--tag', 'other');
    expect(new Set(memory.engrams().map(({ object }) => object))).toEqual(
      new Set(['--size=1', 'a=b']),
    );
    const [{ id }] = await memory.conflicts();
    for (const words of [
      ['newst'],
      ['Highest confidence'],
      ['theirs'],
      ['0'],
      ['3'],
      ['1', '2'],
      ['both', 'please'],
      [],
    ]) {
      expect(await command(home, 'resolve', id, ...words), words.join()).toMatchObject({ code: 2 });
    }
    expect(await command(home, 'resolve', id, '--text', 'newst')).toMatchObject({
      code: 0,
      verdict: { text: 'newst' },
    });
  });

  it.each([
    [['stats', 'x'], 'unexpected argument "x"'],
    [['sync', 'a', 'b'], 'unexpected argument "b"'],
    [['share', 'a', 'b', '--scope', 'universal'], 'unexpected argument "b"'],
    [['learn', 'x', '--redact', 'x'], 'learn has no flag --redact'],
    [['gc', '--scope', 'agent'], 'gc has no flag --scope'],
    [['forget', '0123456789abcdef.0', '--all'], 'only one of them'],
  ])('is rejected: %j', async (words, what) => {
    expect(await command(temporaryDirectory('usage'), ...words)).toMatchObject({
      code: 2,
      what: expect.stringContaining(what),
    });
  });

  it('gets a Skein error from every method', async () => {
    const memory = await open();
    const skipped = new Set(['constructor', 'close', 'serve', 'card', 'export']);
    const methodsOf = (one) =>
      one === Object.prototype
        ? []
        : [...Object.getOwnPropertyNames(one), ...methodsOf(Object.getPrototypeOf(one))];
    const names = methodsOf(Object.getPrototypeOf(memory)).filter((name) => !skipped.has(name));
    expect(names).toEqual(expect.arrayContaining(['recall', 'learn', 'share', 'sync']));
    const engineErrors = [];
    for (const name of names) {
      for (const wrong of [undefined, null, 5, Symbol('x'), 1n, () => {}, [null], { x: 1 }]) {
        for (const valid of [
          [],
          ['agent'],
          ['agent', 'agent'],
          ['agent', []],
          [['x'], 'agent'],
          [{ text: 'x' }],
        ]) {
          try {
            const result = await memory[name](...valid, wrong);
            await result?.next?.();
          } catch (error) {
            if (typeof error.code !== 'string' || error.code.startsWith('ERR_')) {
              engineErrors.push(`${name}: ${error.message}`);
            }
          }
        }
      }
    }
    expect([...new Set(engineErrors)]).toEqual([]);
    await expect(open({ config: { conflicts: { value: 'newst' } } })).rejects.toMatchObject({
      name: 'InvalidOptionError',
    });
  });
});

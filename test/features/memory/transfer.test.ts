/** Import and export of JSON Lines and Markdown. */
import { mkdirSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { Readable } from 'node:stream';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { openMemory } from '../../../src/features/memory/index.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { command } from './commands.ts';

vi.setConfig({ testTimeout: 120_000 });

async function open(options = {}) {
  const memory = await openMemory({ home: temporaryDirectory('transfer'), ...options });
  onTestFinished(() => memory.close());
  return memory;
}

function folder(files) {
  const root = temporaryDirectory('files');
  for (const [name, content] of Object.entries(files)) {
    mkdirSync(dirname(join(root, name)), { recursive: true });
    writeFileSync(join(root, name), content);
  }
  return root;
}

const file = (name, content) => join(folder({ [name]: content }), name);
const textsOf = (memory) => memory.engrams().map(({ text }) => text);

/** The entries, with each id replaced by the text that it stands for. */
async function contentOf(memory) {
  const entries = await Array.fromAsync(memory.entries());
  const texts = new Map(
    entries.map(({ id, text, scope }) => [id, encodeURIComponent(`${scope} ${text}`)]),
  );
  const json = entries.map((entry) =>
    JSON.stringify({ ...entry, importKey: undefined }).replaceAll(/[0-9a-f]{16}\.\w+/g, (id) =>
      texts.get(id),
    ),
  );
  return json.toSorted();
}

describe('exporting and importing memories', () => {
  it('says so if an import fails because its scope is denied', async () => {
    const memory = await open();
    const importing = memory.import([{ text: 'tea', scope: 'collective/none' }]);
    await expect(importing).rejects.toMatchObject({ isScopeDenied: true });
  });

  it.each(['all.jsonl', 'all.md'])(
    'through %s keeps everything, and repeating it adds nothing',
    async (name) => {
      const [from, to] = [await open(), await open()];
      const first = await from.learn({
        text: '  # odd\n\n```\n- text -->\n<!-- skein {} -->\n潮 🌊 ',
        tags: ['a', 'b c'],
        confidence: 0,
      });
      const second = await from.learn({
        text: 'port',
        subject: 'port',
        relation: 'is',
        object: '80',
        validTo: 5,
        sources: [first],
      });
      await from.revise(first, { links: [{ kind: 'see', to: second }] });
      await from.promote(second, 'universal');
      await from.archive(await from.learn({ text: 'twice', document: 'AAA=' }));
      await from.learn({ text: 'twice' });
      await from.tried(await from.learn({ type: 'procedural', text: 'skill' }), false);
      await from.experience({ instance: 'chat', events: [{ id: 'e', at: 7, text: 'it rained' }] });
      const path = join(temporaryDirectory('out'), name);
      expect(await from.export(path)).toEqual({ exported: 7, withheld: [] });
      expect(statSync(path).mode & 0o777).toBe(0o600);
      expect(await to.import(path)).toEqual({ imported: 7, skipped: 0, warnings: [] });
      expect(await contentOf(to)).toEqual(await contentOf(from));
      expect(await to.import(path)).toMatchObject({ imported: 0, skipped: 7 });
      await expect(to.export(path)).rejects.toThrow('already exists');
      await to.export(path, { overwrite: true });
      expect(await from.import(path)).toMatchObject({ imported: 0, skipped: 7 });
    },
  );

  it('does not undo a revision, and concurrent imports store each entry once', async () => {
    const memory = await open();
    const entries = Array.from({ length: 300 }, (_, i) => ({ text: `note ${i % 290}` }));
    const results = await Promise.all([memory.import(entries), memory.import(entries)]);
    expect(results[0].imported + results[1].imported).toBe(290);
    expect(memory.engrams().length).toBe(290);
    await memory.revise(memory.engrams()[0].id, { text: 'corrected' });
    expect(await memory.import(entries)).toMatchObject({
      imported: 0,
      warnings: [expect.stringContaining('another version')],
    });
    expect(await Array.fromAsync(memory.entries())).toHaveLength(290);
  });
});

describe('export', () => {
  it('leaves out erased memories, and private and encrypted scopes that are not named', async () => {
    const home = temporaryDirectory('private');
    const memory = await open({ home });
    await memory.learn({ text: 'mine' });
    await memory.learn({ text: 'of ben' }, { agent: 'agent:memory/ben' });
    const { scope } = await memory.federateEncrypted('team');
    await memory.learn({ text: 'of the team', scope });
    await memory.erase(await memory.learn({ text: 'erased' }));
    const { out, err } = await command(home, 'export');
    expect(out.split('\n').map((line) => line && JSON.parse(line).text)).toEqual(['mine', '']);
    expect(err).toMatch(
      /left out agent\/ben \(private[^]*left out collective\/team~\w+ \(end-to-end/,
    );
    expect(JSON.parse((await command(home, 'export', '--scope', 'team')).out).text).toBe(
      'of the team',
    );
    expect((await command(home, 'export', '--scope', 'taem')).what).toContain(
      'there is no scope taem',
    );
  });
});

describe('importing memories from JSON Lines', () => {
  it('names every bad line and stores nothing', async () => {
    const memory = await open();
    const lines = [
      '{"text":"good"}',
      '',
      '{"text":',
      '{"content":"x"}',
      '{"text":"x","confidence":0.8}',
      '{"text":"x","at":"2026-02-30"}',
    ];
    const error = await memory.import(file('in.jsonl', lines.join('\n'))).catch((thrown) => thrown);
    expect(error).toMatchObject({
      name: 'MemoryImportError',
      isScopeDenied: false,
      imported: 0,
      message: expect.stringContaining('nothing was imported'),
    });
    expect(error.problems.map((problem) => /in\.jsonl:(\d+): /.exec(problem)[1])).toEqual([
      '3',
      '4',
      '5',
      '6',
    ]);
    await expect(
      memory.import(
        file('in.jsonl', Buffer.from('{"text":"a"}\n{"text":"caf\u00E9"}\n', 'latin1')),
      ),
    ).rejects.toThrow('in.jsonl:2: the text is not valid UTF-8');
    await expect(memory.import(file('in.json', '[\n{"text":"a"}\n]'))).rejects.toThrow(
      'one JSON object on each line',
    );
    expect(memory.engrams()).toEqual([]);
  });

  it('says how much of a stream was stored, and what it ignored', async () => {
    const memory = await open();
    const stream = Readable.from([Buffer.from('{"text":"a"}\n{"text":"b"}\nc\n')], {
      objectMode: false,
    });
    await expect(memory.import(stream)).rejects.toThrow(
      /^line 3: .*; 2 memories were imported before that$/,
    );
    const { warnings } = await memory.import([{ text: 'c', tag: 'x', author: 'eve' }]);
    expect(warnings).toEqual(['entry 1: the unknown field "tag" is ignored; did you mean "tags"?']);
    expect(memory.engrams().find(({ text }) => text === 'c')).toMatchObject({
      author: memory.agent,
      imported: { author: 'eve' },
    });
    await expect(memory.import([{ text: 'd', scope: 'collective/none' }])).rejects.toThrow(
      'entry 1: agent:memory/',
    );
  });

  it('reads any encoding and line ending, wherever the chunks end', async () => {
    const memory = await open();
    const text = '{"text":"潮"}\n{"text":"🌊"}\n';
    const forms = [
      `\uFEFF${text}`,
      text.replaceAll('\n', '\r\n'),
      text.replaceAll('\n', '\r'),
      text.trim(),
      `${text}\u001A`,
    ];
    const utf16 = Buffer.from(`\uFEFF${text}`, 'utf16le');
    for (const bytes of [
      ...forms.map((each) => Buffer.from(each)),
      utf16,
      Buffer.from(utf16).swap16(),
    ]) {
      const chunks = [...bytes].map((byte) => Buffer.of(byte));
      const { imported, skipped } = await memory.import(
        Readable.from(chunks, { objectMode: false }),
      );
      expect(imported + skipped).toBe(2);
    }
    expect(textsOf(memory).toSorted()).toEqual(['潮', '🌊']);
  });
});

describe('importing memories from Markdown', () => {
  it('splits an instruction file into statements with their headings', async () => {
    const memory = await open();
    const note = [
      '# CLAUDE.md',
      'Read this\nfirst.',
      '<!-- a remark for people -->',
      '## Build',
      'Run the tests:',
      '```sh\n# not a heading\n\nnpm test #fast\n```',
      'Never:',
      '- push to main\n  - not even tags\n-\u00A0skip CI #ci',
      '### Release',
      '1. Tag\n2. Publish',
      '| a | b |\n|---|---|\n| 1 | 2 |',
      '## Use tabs',
      'Links\n-----',
      'See [docs].',
      '[docs]: https://example.com',
    ];
    await memory.import(file('CLAUDE.md', `\uFEFF${note.join('\n\n').replaceAll('\n', '\r\n')}`));
    const read = memory
      .engrams()
      .toSorted((a, b) => a.origin.localeCompare(b.origin, 'en', { numeric: true }));
    expect(read.map(({ text }) => text)).toEqual([
      'Read this\nfirst.',
      'Build: Run the tests:\n```sh\n# not a heading\n\nnpm test #fast\n```',
      'Build: Never: push to main\n- not even tags',
      'Build: Never: skip CI #ci',
      'Build > Release:\n1. Tag\n2. Publish',
      'Build > Release:\n| a | b |\n|---|---|\n| 1 | 2 |',
      'Use tabs',
      'Links: See [docs].\n[docs]: https://example.com',
    ]);
    expect(memory.engrams().flatMap(({ tags }) => tags)).toEqual(['ci']);
    expect(read[0].origin).toBe('CLAUDE.md:3');
  });

  it('reads an Obsidian vault', async () => {
    const memory = await open();
    const vault = folder({
      '.trash/Old.md': 'deleted',
      'People/Ada.md':
        '---\ntags: [person, "#team"]\ncreated: 2024-03-01\nversion: 1.10\n---\nLikes [[Tea]].\n\n#draft\n',
      'Daily/2024-05-06.md': '- [ ] call Ada',
      'Broken.md': '---\ntitle: a: b\n---\nStill read.',
      'Empty.md': '',
      'Long.md': Array.from({ length: 8000 }, (_, i) => `word${i}`).join(' '),
      'photo.png': Buffer.of(0, 1),
    });
    symlinkSync(vault, join(vault, 'loop'));
    const { warnings } = await memory.import(vault, { tags: ['vault'] });
    expect(warnings).toEqual([
      expect.stringContaining('Broken.md:1: the front matter'),
      expect.stringContaining('left out: 1'),
    ]);
    const [long, short] = [true, false].map((is) =>
      memory.engrams().filter(({ text }) => text.startsWith('Long') === is),
    );
    expect(long.flatMap(({ text }) => text.match(/word/g))).toHaveLength(8000);
    expect(short.toSorted((a, b) => (a.text < b.text ? -1 : 1))).toMatchObject([
      { text: '2024-05-06: [ ] call Ada', at: Date.UTC(2024, 4, 6) },
      {
        text: 'Ada: Likes [[Tea]].',
        tags: expect.arrayContaining(['person', 'team', 'draft', 'vault']),
        at: Date.UTC(2024, 2, 1),
      },
      { text: 'Ada: version: 1.10' },
      { text: 'Broken: Still read.' },
      { text: 'Broken: title: a: b' },
    ]);
    expect(await memory.import(vault)).toMatchObject({ imported: 0 });
  });
});

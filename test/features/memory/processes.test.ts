/** Programs, commands and MCP clients on one memory, starting and stopping in any order. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, renameSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Client } from '@modelcontextprotocol/client';
import { StdioClientTransport } from '@modelcontextprotocol/client/stdio';
import { expect, it, onTestFinished, vi } from 'vitest';
import { connectMemory, openMemory, reachMemory } from '../../../src/features/memory/index.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { command } from './commands.ts';
import { BIN } from '../../support/cli.ts';

vi.setConfig({ testTimeout: 180_000 });

const pathOf = (relative) => new URL(relative, import.meta.url).pathname;

async function holder(home, args = [], env = {}) {
  const child = spawn(process.execPath, [pathOf('holder.ts'), home, ...args], {
    stdio: ['pipe', 'pipe', 'inherit'],
    env: { ...process.env, ...env },
  });
  const ended = once(child, 'exit');
  onTestFinished(() => void child.kill('SIGKILL'));
  await once(child.stdout, 'data');
  return { child, ended };
}

async function textsIn(home) {
  const memory = await openMemory({ home });
  const texts = memory.engrams().map(({ text }) => text);
  await memory.close();
  return texts.toSorted();
}

it.each(['before', 'after'])(
  'stores a memory exactly once when the owning process is killed %s the write',
  async (moment) => {
    const home = temporaryDirectory('killed');
    const { ended } = await holder(home, [moment, '1']);
    expect(await command(home, 'learn', 'only once')).toMatchObject({ code: 0, text: 'only once' });
    expect(await ended).toEqual([null, 'SIGKILL']);
    expect(await textsIn(home)).toEqual(['only once']);
  },
);

it('waits for a store that another process is still creating', async () => {
  const home = temporaryDirectory('creating');
  await (await openMemory({ home })).close();
  const store = join(home, 'hosts', readdirSync(join(home, 'hosts'))[0], 'store.db');
  renameSync(store, `${store}.whole`);
  writeFileSync(store, '');
  setTimeout(() => renameSync(`${store}.whole`, store), 500);
  expect(await textsIn(home)).toEqual([]);
});

it('imports each entry once when the owning process is killed midway', async () => {
  const home = temporaryDirectory('killed-import');
  const texts = Array.from({ length: 300 }, (_, i) => `entry ${i} ${'x'.repeat(500)}`);
  writeFileSync(join(home, 'in.jsonl'), texts.map((text) => JSON.stringify({ text })).join('\n'));
  const { ended } = await holder(home, ['after', '200']);
  const { imported, skipped } = await command(home, 'import', join(home, 'in.jsonl'));
  expect(imported + skipped).toBe(300);
  expect(await ended).toEqual([null, 'SIGKILL']);
  expect(await textsIn(home)).toEqual(texts.toSorted());
});

it('serves MCP clients while a program with another environment starts, is killed, starts again and exits', async () => {
  const home = temporaryDirectory('mcp-memory');
  const clients = await Promise.all(
    [0, 1].map(async () => {
      const client = new Client({ name: 'test', version: '1' });
      const args = [BIN, 'mcp'];
      await client.connect(
        new StdioClientTransport({
          command: process.execPath,
          args,
          cwd: home,
          env: { SKEIN_HOME: home },
        }),
      );
      onTestFinished(() => client.close());
      return client;
    }),
  );
  const call = async (client, name, input) => {
    const { content, isError } = await client.callTool(
      { name, arguments: input },
      { timeout: 170_000 },
    );
    expect(isError, content[0].text).toBe(false);
    return JSON.parse(content[0].text);
  };
  const learn = (round) =>
    Promise.all(clients.map((client, n) => call(client, 'learn', { text: `tide ${round}${n}` })));
  await learn('a');
  const env = { XDG_RUNTIME_DIR: temporaryDirectory('run') };
  const killed = await holder(home, ['after', '1'], env);
  await learn('b');
  expect(await killed.ended).toEqual([null, 'SIGKILL']);
  const [exiting] = await Promise.all([holder(home, [], env), learn('c')]);
  expect((await call(clients[0], 'recall', { question: 'tide' })).found).toHaveLength(6);
  exiting.child.stdin.end();
  await exiting.ended;
  expect(await textsIn(home)).toEqual(
    ['a0', 'a1', 'b0', 'b1', 'c0', 'c1'].map((each) => `tide ${each}`),
  );
});

it('runs the subcommands on an open memory, or says that they need it closed', async () => {
  const home = temporaryDirectory('open');
  const program = await openMemory({ home });
  onTestFinished(() => program.close());
  const ok = async (...words) => {
    const result = await command(home, ...words);
    expect(result.code, result.out).toBe(0);
    return result;
  };
  const { id } = await ok('learn', 'deep', '--fact', 'depth = 5');
  // More than one request holds.
  await ok('learn', '\u0001潮'.repeat(8000), '--fact', 'depth = 7', '--tag', 'chart');
  await ok('resolve', (await ok('conflicts')).conflicts[0].id, 'both');
  await ok('share', id, '--scope', 'universal');
  await ok('encrypt', 'team');
  expect(await command(temporaryDirectory('peer'), 'sync', home)).toMatchObject({ code: 0 });
  await ok('export', join(home, 'out.jsonl'));
  expect(await ok('import', join(home, 'out.jsonl'))).toMatchObject({ imported: 0, skipped: 3 });
  for (const words of [
    ['recall', 'deep'],
    ['stats'],
    ['scopes'],
    ['accept'],
    ['card'],
    ['gc'],
    ['checkpoint'],
    ['forget', id],
  ]) {
    await ok(...words);
  }
  expect(program.get(id)).toBeNull();
  for (const words of [['rekey'], ['forget', '--all']]) {
    expect((await command(home, ...words)).what).toContain('stop that program');
  }
});

it('a command gives up ownership of the memory store to a program that opens it, and reopens it when the program closes', async () => {
  const home = temporaryDirectory('handover');
  const access = await reachMemory({ home });
  const program = await openMemory({ home });
  await program.learn({ text: 'by the program' });
  expect((await access.stats()).engrams).toBe(1);
  await program.close();
  expect((await access.stats()).engrams).toBe(1);
  await access.close();
});

it("keeps several agents' scopes apart while they write and the owning process changes", async () => {
  const home = temporaryDirectory('connections');
  const program = await openMemory({ home });
  const [ann, ben] = await Promise.all(
    ['ann', 'ben'].map((name) => connectMemory({ home, agent: `agent:memory/${name}` })),
  );
  const texts = Array.from({ length: 20 }, (_, i) => `buoy ${i}`);
  const learning = texts.map((text, i) => (i % 2 === 0 ? ann : ben).learn({ text }));
  await learning[0];
  await program.close();
  const ids = await Promise.all(learning);
  const { found } = await ann.recall({ text: 'buoy' });
  expect(found.map(({ author }) => author)).toEqual(Array(10).fill('agent:memory/ann'));
  await expect(ben.revise(ids[0], { text: 'mine' })).rejects.toMatchObject({ reason: 'not-found' });
  expect((await ben.buildContext({ tokens: 500, text: 'buoy' })).engrams).toHaveLength(10);
  await Promise.all([ann.close(), ben.close()]);
  await expect(ann.learn({ text: 'late' })).rejects.toMatchObject({ name: 'ClosedError' });
  expect(await textsIn(home)).toEqual(texts.toSorted());
});

it('opening a memory that is already open fails with an error that says what to do instead', async () => {
  const home = temporaryDirectory('second');
  const first = await openMemory({ home });
  const now = performance.now.bind(performance);
  const clock = vi.spyOn(performance, 'now');
  let skipped = 0;
  clock.mockImplementation(() => now() + (skipped += 100)); // shortens the wait
  await expect(openMemory({ home })).rejects.toMatchObject({
    code: 'busy',
    message: expect.stringContaining('connectMemory'),
  });
  clock.mockRestore();
  await first.close();
});

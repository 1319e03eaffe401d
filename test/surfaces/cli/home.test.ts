/**
 * The operating commands on a state directory outside git, beside live flows, hosts and memories.
 */
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import {
  agent,
  defineContract,
  fleet,
  NonRetryableError,
  openHost,
  openMemory,
  Type,
} from '../../../src/entry/index.ts';
import { askHost } from '../../../src/platform/host-commands.ts';
import { listHosts } from '../../../src/platform/stored-hosts.ts';
import { main } from '../../../src/surfaces/cli/main.ts';
import { processSurface } from '../../../src/surfaces/cli/process.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { pathsContaining } from '../../support/stored-files.ts';

const Job = defineContract(
  'demo.event.job.v1',
  Type.Object({ does: Type.String() }, { additionalProperties: false }),
);
const own = processSurface();
const WAIT = { timeout: 20_000 };
let directory = '';
let home = '';
const opened = [];

beforeEach(() => {
  directory = temporaryDirectory('ops');
  home = join(directory, 'state');
});
afterEach(async () => {
  for (const one of opened.splice(0)) await one.close();
});

function start(args, { isTTY = false, env = { SKEIN_HOME: home } } = {}) {
  const call = { out: '', interrupt: () => {} };
  const terminal = (write) => ({ write, isTTY, columns: 160, rows: 30, colors: 1 });
  const onSignal = (listener) => ((call.interrupt = () => listener('SIGINT')), () => {});
  const stream = terminal((more) => (call.out += more));
  const surface = {
    ...own,
    cwd: directory,
    env,
    stdout: stream,
    stderr: isTTY ? stream : terminal(() => {}),
    onSignal,
  };
  return Object.assign(call, { ended: main(args, surface) });
}
async function skein(...args) {
  const call = start(args);
  return { code: await call.ended, ...JSON.parse(call.out) };
}
async function text(...args) {
  const call = start(args, { isTTY: true });
  await call.ended;
  return call.out;
}
async function keep(opening) {
  opened.push(await opening);
  return opened.at(-1);
}

async function flowOf(name) {
  const seen = { started: 0, aborted: 0, failures: 0 };
  const work = agent(
    'work',
    { inputs: [Job], outputs: [], scopes: ['venue/x'], timeoutMs: 120_000 },
    async ({ does }, { signal }) => {
      if (does === 'fail') throw new NonRetryableError('no such customer');
      if (does === 'stumble' && seen.failures++ === 0) throw new Error('connection reset');
      if (does !== 'hang') return;
      seen.started += 1;
      await new Promise((resolve) => signal.addEventListener('abort', resolve));
      seen.aborted += 1;
      signal.throwIfAborted();
    },
  );
  const flow = await keep(fleet({ name, inputs: [Job], agents: [work] }).open({ home }));
  const hang = async () => {
    await flow.send(Job, { does: 'hang' });
    await vi.waitFor(() => expect(seen.started).toBe(1), WAIT);
  };
  return { flow, seen, hang };
}

describe('halt', () => {
  test.each(['all', 'fleet/desk', 'host/flow/desk', 'host/flow', 'agent/work', 'agent:desk/work'])(
    '%s stops the flow',
    async (target) => {
      const { seen, hang } = await flowOf('desk');
      await hang();
      const report = await skein('halt', target);
      expect(report).toMatchObject({
        code: 0,
        everybody: true,
        answers: [{ who: 'host desk', host: 'host/flow/desk', left: [] }],
      });
      expect(report.answers[0].stopped).toHaveLength(1);
      expect(seen).toMatchObject({ started: 1, aborted: 1 });
    },
  );

  test.each(['fleet/desk', 'agent:desk/work'])('%s leaves another flow running', async (target) => {
    const [desk, other] = [await flowOf('desk'), await flowOf('other')];
    await Promise.all([desk.hang(), other.hang()]);
    expect((await skein('halt', target)).code).toBe(0);
    expect(desk.seen.aborted).toBe(1);
    expect(other.seen.aborted).toBe(0);
  });

  test('a target that matches nothing is an error, but still halts matching work that starts later', async () => {
    await flowOf('desk');
    for (const target of [
      'agent/wrok',
      'agent:desk/wrok',
      'venue/y',
      'host/flow/dsek',
      'fleet/later',
    ]) {
      expect(await skein('halt', target)).toMatchObject({
        code: 1,
        unknown: expect.arrayContaining(['host/flow/desk']),
      });
    }
    expect(await skein('halt', 'agents')).toMatchObject({
      code: 2,
      what: expect.stringContaining('is not a halt target'),
    });
    expect(await text('halt', 'agent/wokr')).toContain(
      'nothing was stopped; did you mean agent/work?',
    );
    const { flow } = await flowOf('later');
    await flow.send(Job, { does: 'nothing' });
    expect((await flow.status()).agents[0]).toMatchObject({ done: 0 });
    expect(await skein('resume')).toMatchObject({
      code: 4,
      next: expect.stringMatching(/^skein resume halt\/\d$/),
    });
    expect((await skein('resume', 'halt/5', '--yes')).over).toBe(true);
    await flow.settled();
  });

  test('an idle agent and a stopped flow are valid targets', async () => {
    const { flow } = await flowOf('desk');
    for (const target of ['agent/work', 'venue/x']) {
      expect((await skein('freeze', target)).code).toBe(0);
    }
    await flow.close();
    for (const target of ['agent/work', 'agent:desk/work', 'fleet/desk']) {
      expect((await skein('halt', target)).code).toBe(0);
    }
  });

  test('CLI output calls a flow fleet/NAME, as commands accept it, and never shows its internal host name', async () => {
    const { flow } = await flowOf('desk');
    await flow.send(Job, { does: 'fail' });
    await flow.settled();
    const commands = [
      'verify',
      'verify desk',
      'verify fleet/desk',
      'dlq',
      'prune --older-than 1d',
      'halt fleet/desk',
      'halt --list',
    ];
    for (const command of commands) {
      const printed = await text(...command.split(' '));
      expect(printed, `command ${command}`).toEqual(expect.stringContaining('fleet/desk'));
      expect(printed).not.toContain('host/');
    }
  });

  test('hosts with the same name in two realms both acknowledge', async () => {
    for (const realm of ['a', 'b']) {
      await keep(openHost({ realm, name: 'same', home, rooms: [], peers: 'none' }));
    }
    expect((await skein('halt')).answers.map(({ host }) => host).toSorted()).toEqual([
      'host/a/same',
      'host/b/same',
    ]);
  });

  test('a mistyped --home halts nothing and creates nothing', async () => {
    await flowOf('desk');
    for (const wrong of ['stat', '.']) {
      expect(await skein('halt', '--home', wrong)).toMatchObject({ code: 4, kind: 'missing' });
    }
    expect(readdirSync(directory)).toEqual(['state']);
  });

  test('a halt that cannot be recorded stops the flow, and nothing starts again', async () => {
    const [marked, told] = [await flowOf('marked'), await flowOf('told')];
    await Promise.all([marked.hang(), told.hang()]);
    await askHost(listHosts(home).hosts.find(({ label }) => label === 'host/flow/told').store, {
      verb: 'halt-unrecorded',
    });
    await vi.waitFor(() => {
      expect(marked.seen.aborted).toBe(0);
      expect(told.seen.aborted).toBe(1);
    }, WAIT);
    writeFileSync(join(home, 'halt.db-pending'), '');
    await vi.waitFor(() => expect(marked.seen.aborted).toBe(1), WAIT);
    for (const { flow } of [marked, told]) await flow.send(Job, { does: 'hang' });
    for (const { flow } of [marked, told]) await flow.status();
    expect(marked.seen.started).toBe(1);
    expect(told.seen.started).toBe(1);
  });
});

describe('inspection', () => {
  test('status shows live and stopped hosts with what needs attention', async () => {
    const { flow } = await flowOf('desk');
    await (await openMemory({ home, host: 'notes' })).close();
    await flow.send(Job, { does: 'fail' });
    await flow.settled();
    await skein('freeze', 'agent/work');
    const status = await skein('status');
    expect(status).toMatchObject({
      code: 0,
      schema: 'skein.home-status.v1',
      flows: [{ name: 'desk', state: 'live' }],
      memories: [{ host: 'notes', pid: null }],
      hosts: [
        { name: 'host/flow/desk', state: 'running', deadLetters: 1 },
        { name: 'host/memory/notes', state: 'stopped' },
      ],
      attention: [
        { kind: 'halt', next: 'skein thaw agent/work' },
        { kind: 'dead-letters', next: 'skein dlq --run fleet/desk' },
      ],
    });
    expect(await text('status')).toMatch(
      /needs attention.*FROZEN.*1 dead letter.*desk.*work.*memories.*notes +stopped/s,
    );
    expect((await skein('status', 'desk')).memories).toEqual([]);
    expect(await skein('status', 'dsek')).toMatchObject({
      code: 2,
      what: expect.stringContaining('did you mean desk?'),
    });
    expect(await skein('doctor')).toMatchObject({
      code: 0,
      repository: null,
      findings: expect.arrayContaining([expect.objectContaining({ what: '1 dead letter' })]),
    });
  });

  test('dlq finds the dead letters of every host', async () => {
    for (const name of ['a', 'b']) {
      const { flow } = await flowOf(name);
      await flow.send(Job, { does: 'fail' });
      await flow.settled();
    }
    const { letters } = await skein('dlq');
    expect(letters.map(({ run }) => run)).toEqual(['host/flow/a', 'host/flow/b']);
    expect(await skein('dlq', 'drop', letters[1].key)).toMatchObject({
      code: 0,
      run: 'host/flow/b',
      done: 'dropped',
    });
    expect((await skein('dlq', '--run', 'b')).letters).toEqual([]);
    expect((await skein('dlq', '--run', 'a')).letters).toHaveLength(1);
  });

  test('metrics gathers from every live host, with one TYPE line for each metric', async () => {
    await flowOf('desk');
    await keep(openHost({ realm: 'shop', name: 'a "b"', home, rooms: [], peers: 'none' }));
    await (await flowOf('old')).flow.close();
    const lines = (await text('metrics')).trim().split('\n');
    expect(lines.filter((line) => line.startsWith('skein_host_up'))).toEqual([
      'skein_host_up{host="host/flow/desk"} 1',
      'skein_host_up{host="host/flow/old"} 0',
      'skein_host_up{host="host/shop/a \\"b\\""} 1',
    ]);
    expect(lines).toContain('skein_bus_away{host="host/flow/desk"} 0');
    const types = lines.filter((line) => line.startsWith('#'));
    expect(types).toEqual([...new Set(types)]);
    expect(await text('metrics', 'desk')).not.toContain('host/shop');
  });

  test('logs shows attempts and errors, and follows', async () => {
    const { flow } = await flowOf('desk');
    for (const does of ['stumble', 'fail']) {
      await flow.send(Job, { does });
      await flow.settled();
    }
    const { events, hasEarlier } = await skein('logs');
    expect(hasEarlier).toBe(false);
    expect(events).toMatchObject([
      {
        event: 'failed',
        agent: 'work',
        attempt: 1,
        detail: expect.stringContaining('connection reset'),
      },
      { event: 'completed', attempt: 2, type: Job.type },
      { event: 'dead-letter', detail: expect.stringContaining('no such customer') },
    ]);
    expect((await skein('logs', 'desk', events[0].message)).events).toEqual(events.slice(0, 2));
    expect(await skein('logs', 'desk', 'work', '--last', '1')).toMatchObject({
      events: [events[2]],
      hasEarlier: true,
    });
    expect((await skein('logs', 'desk', 'wrok')).code).toBe(2);
    expect(await text('logs', 'desk')).toMatch(/work {2}failed \(attempt 1\) .*connection reset/);
    const following = start(['logs', 'desk', '--follow', '--last', '1']);
    await vi.waitFor(() => expect(following.out).toContain('dead-letter'), WAIT);
    await flow.send(Job, { does: 'nothing' });
    await vi.waitFor(() => expect(following.out).toContain('completed'), WAIT);
    following.interrupt();
    expect(await following.ended).toBe(0);
    expect(
      following.out
        .trim()
        .split('\n')
        .map((line) => JSON.parse(line).event),
    ).toEqual(['dead-letter', 'completed']);
  });
});

describe('memory', () => {
  const holding = (word) => pathsContaining(home, word);

  test('recalls, learns and erases in a named memory that a program has open', async () => {
    const memory = await keep(openMemory({ home, host: 'one', agent: 'agent:memory/ann' }));
    const id = await memory.learn({ text: 'customer Zorblax pays late' });
    expect((await skein('memory', 'recall', 'Zorblax')).found).toMatchObject([{ id, host: 'one' }]);
    expect(await skein('memory', 'stats')).toMatchObject({ code: 0, engrams: 1, host: 'one' });
    const learned = await skein('memory', 'learn', 'invoices go out on Fridays', '--host', 'one');
    expect(memory.get(learned.id)).toMatchObject({ text: 'invoices go out on Fridays' });
    expect(memory.get(learned.id).author).not.toBe(memory.agent);
    for (const action of ['scopes', 'conflicts', 'gc', 'accept']) {
      expect((await skein('memory', action)).code).toBe(0);
    }
    expect((await skein('memory', 'forget', id)).code).toBe(0);
    expect(holding('pays late')).toEqual([]);
    expect((await memory.recall({ text: 'Zorblax' })).found).toEqual([]);
    expect(await skein('memory', 'forget', '--all')).toMatchObject({
      code: 1,
      what: expect.stringContaining('stop that program'),
    });
    expect(await skein('memory', 'stats', '--host', 'oen')).toMatchObject({
      code: 2,
      what: expect.stringContaining('did you mean one?'),
    });
  });

  test('skein memory recall reports when there are too many scopes to search them all', async () => {
    const memory = await keep(openMemory({ home }));
    await Promise.all(
      Array.from({ length: 70 }, (_, n) =>
        memory.learn({ text: `kettle ${n}` }, { user: `u${n}` }),
      ),
    );
    expect((await skein('memory', 'recall', 'kettle')).gaps).toContainEqual(
      expect.stringMatching(/only 64 of 7\d scopes were searched/),
    );
  });

  test("a fleet's memory is not confused with its shard of the same name", async () => {
    await keep(openHost({ realm: 'fleet', name: 'fleet-desk', home, rooms: [], peers: 'none' }));
    await keep(openMemory({ home, host: 'fleet-desk' }));
    expect((await skein('status')).memories).toMatchObject([{ ledger: 'host/memory/fleet-desk' }]);
    expect(await skein('memory', 'learn', 'kettles are blue')).toMatchObject({
      code: 0,
      host: 'fleet-desk',
      scope: 'universal',
    });
    expect((await skein('memory', 'recall', 'kettles', '--host', 'desk')).found).toHaveLength(1);
  });

  test('an open encrypted memory still requires its passphrase', async () => {
    const memory = await keep(openMemory({ home, passphrase: 'open sesame' }));
    await memory.learn({ text: 'the vault is in room 12' });
    for (const [key, code] of [
      ['', 1],
      ['wrong', 1],
      ['open sesame', 0],
    ]) {
      vi.stubEnv('SKEIN_MEMORY_KEY', key);
      const answer = await skein('memory', 'recall', 'vault').finally(() => vi.unstubAllEnvs());
      expect(answer.code).toEqual(code);
      expect(JSON.stringify(answer).includes('room 12')).toEqual(code === 0);
    }
  });

  test.each([
    [{ kafka: 'orders' }, 'unknown option "kafka"'],
    [{ config: { syncEvry: 5 } }, 'did you mean "syncEvery"?'],
    [{ host: '../out' }, '"host" must be'],
  ])('openMemory refuses %j before it writes anything', async (wrong, message) => {
    await expect(openMemory({ home, ...wrong })).rejects.toMatchObject({
      code: 'invalid-option',
      message: expect.stringContaining(message),
    });
    expect(existsSync(home)).toBe(false);
  });

  test('searches all memories, and forget --all deletes the named one or all of them', async () => {
    for (const more of [{}, { host: 'one' }, { host: 'two', realm: 'shop' }]) {
      const memory = await openMemory({ home, ...more });
      await memory.learn({ text: `customer Zorblax ${more.host}` });
      await memory.close();
    }
    const hosts = async () =>
      (await skein('memory', 'recall', 'Zorblax')).found.map(({ host }) => host);
    expect(await hosts()).toEqual([undefined, 'one', 'two']);
    expect(await skein('memory', 'forget', '--all', '--host', 'one')).toMatchObject({
      forgotten: true,
      hosts: ['one'],
    });
    expect(await hosts()).toEqual([undefined, 'two']);
    expect(await skein('memory', 'forget', '--all')).toMatchObject({
      forgotten: true,
      hosts: ['two'],
    });
    expect(holding('Zorblax')).toEqual([]);
  });
});

describe('stored formats', () => {
  const setFormat = (file, format) => {
    const database = new DatabaseSync(join(home, file));
    database.exec(`PRAGMA user_version = ${format}`);
    database.close();
  };
  const open = () => openHost({ realm: 'shop', name: 'a', home, rooms: [] });

  test.each(['halt.db', 'register.db'])(
    '%s opens without a version, and a newer one is refused and kept',
    async (file) => {
      await (await open()).close();
      setFormat(file, 0);
      await (await open()).close();
      setFormat(file, 2);
      const before = readFileSync(join(home, file));
      await expect(open()).rejects.toThrow(
        /newer Skein \(format 2; this version reads up to 1\): upgrade Skein/,
      );
      expect(readFileSync(join(home, file))).toEqual(before);
    },
  );

  test('the CLI advises an upgrade for a newer halt record', async () => {
    await (await open()).close();
    setFormat('halt.db', 2);
    expect(await skein('halt', '--list')).toMatchObject({ code: 4, next: 'upgrade Skein' });
  });

  test('a newer memory index is refused and kept', async () => {
    const memory = await openMemory({ home, host: 'one' });
    await memory.learn({ text: 'a fact' });
    await memory.close();
    setFormat('memory/one.index', 99);
    await expect(openMemory({ home, host: 'one' })).rejects.toMatchObject({ code: 'newer-format' });
    expect(existsSync(join(home, 'memory/one.index'))).toBe(true);
  });
});

test('a mistyped SKEIN_HOME is named in the error', async () => {
  mkdirSync(home);
  const call = start(['status'], { env: { SKEIN_HOME: join(home, 'none') } });
  expect(await call.ended).toBe(4);
  expect(JSON.parse(call.out).what).toContain('(from SKEIN_HOME) does not exist');
});

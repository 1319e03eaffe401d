/** Chains of incremental backups, through the CLI. */
import { randomBytes } from 'node:crypto';
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { expect, it, onTestFinished, vi } from 'vitest';
import { partitionDirectory } from '../../../src/features/fleet/names.ts';
import { agent, defineContract, fleet, Type } from '../../../src/entry/fleet.ts';
import { defineFlag } from '../../../src/entry/index.ts';
import { backUp } from '../../../src/operations/backup/backup.ts';
import { restore } from '../../../src/operations/backup/restore.ts';
import { partBytes } from '../../../src/operations/object-storage.ts';
import { isMoved, markMoved } from '../../../src/runtime/embedded/store/history/history-moved.ts';
import {
  cli,
  expectVerified,
  filesWith,
  shop,
  SOURCE,
  Tell,
  visit,
} from '../../features/fleet/erasure.ts';
import { joined, Switch, Vote } from '../../features/fleet/mesh/meshes.ts';
import { embeddedPlace } from '../../features/fleet/places.ts';
import { newHome, opened, up } from '../../features/fleet/running-fleets.ts';
import { CALCULATOR, git, repository } from '../../features/runs/repositories.ts';
import { scratchProject } from '../../manual/examples.ts';
import { Job, scene, team } from '../coding/scene.ts';

const Add = defineContract('add', Type.Object({ text: Type.String() }));
const counter = () =>
  fleet({
    name: 'shop',
    agents: [
      agent(
        'count',
        { offers: [Add], order: 'all', state: 0 },
        (_, ctx) => (ctx.setState(ctx.state + 1), ctx.state),
      ),
    ],
  });
const storeOf = ({ home }) => join(partitionDirectory(home, 'shop', 0), 'store.db');

function sql(path, statement) {
  const database = new DatabaseSync(path);
  database.exec(statement);
  database.close();
}

function newPlace() {
  const home = join(newHome(), 'state');
  return { home, flags: ['--home', home] };
}

/** `add` continues the chain with a backup of a place. */
function newChain() {
  const [directory, files] = [newHome(), []];
  const add = async (place, ...flags) => {
    const file = join(directory, `${files.length}.backup`);
    const written = await cli(
      place,
      'backup',
      file,
      ...(files.length === 0 ? ['--incremental'] : ['--since', files.at(-1)]),
      ...flags,
    );
    expect(written, written.out).toMatchObject({ code: 0, left: [] });
    expect(written.ledgers.filter(({ sound }) => !sound)).toEqual([]);
    files.push(file);
    return written;
  };
  return { directory, files, add };
}

async function restored(file, ...flags) {
  const place = newPlace();
  const { code, out } = await cli(place, 'restore', file, ...flags);
  expect(code, out).toBe(0);
  await expectVerified(place);
  return place;
}

/** Adds messages to a stopped fleet, and returns the result of the last. */
async function work({ home }, count, chars = 10) {
  const app = await opened(counter(), { home });
  const results = await Promise.all(
    Array.from({ length: count }, () =>
      app.call(Add, { text: randomBytes(chars).toString('hex') }),
    ),
  );
  await app.close();
  return Math.max(...results);
}

it('restores to every backup of a chain, also after VACUUM, pruning, a restore and encryption', async () => {
  const [place, chain] = [newPlace(), newChain()];
  await work(place, 100, 10_000);
  // The second start compresses the history of the first, which rewrites its rows.
  const next = [(await work(place, 1)) + 1];
  const first = await chain.add(place);
  next.push((await work(place, 1)) + 1);
  const second = await chain.add(place);
  expect(second.bytes).toBeLessThan(first.bytes / 10);
  expect(second.ledgers).toMatchObject([{ skipped: first.ledgers[0].entries - 1 }]);
  sql(storeOf(place), 'VACUUM');
  expect((await chain.add(place)).bytes).toBeLessThan(20_000);
  expect((await cli(place, 'prune', '--older-than', '0s')).code).toBe(0);
  await chain.add(place);
  next.push(next[1], next[1]);
  // This copy goes back in time and has a new signing key, so its ledger does not extend that of
  // the last backup.
  const copy = await restored(chain.files[0]);
  next.push((await work(copy, 5)) + 1);
  expect((await chain.add(copy)).ledgers[0].skipped).toBeUndefined();
  for (const [i, file] of chain.files.entries()) {
    expect(await work(await restored(file), 1), file).toBe(next[i]);
  }

  vi.stubEnv('SKEIN_ENCRYPTION_KEY', randomBytes(32).toString('base64'));
  vi.stubEnv('SKEIN_BACKUP_KEY', 'a long passphrase');
  await work(copy, 1);
  await chain.add(copy);
  const last = await work(copy, 1);
  expect((await chain.add(copy, '--keys')).ledgers[0].skipped).toBeGreaterThan(0);
  expect(await work(await restored(chain.files.at(-1), '--keys'), 1)).toBe(last + 1);
}, 300_000);

it('restores a store with the marker that says it has moved to a cluster', async () => {
  const [place, chain] = [newPlace(), newChain()];
  await work(place, 1);
  markMoved(storeOf(place), "it has moved; use 'skein up --store'");
  const whole = join(chain.directory, 'whole.backup');
  expect((await cli(place, 'backup', whole)).code).toBe(0);
  await chain.add(place);
  for (const file of [whole, ...chain.files]) {
    expect(isMoved(storeOf(await restored(file)))).toBe(true);
  }
}, 120_000);

it('refuses a chain with a missing, swapped or damaged backup, naming it and changing nothing', async () => {
  const [place, chain] = [newPlace(), newChain()];
  for (const _ of [0, 1, 2]) await work(place, 1).then(() => chain.add(place));
  const [first, middle, last] = chain.files;
  const [whole, store] = [readFileSync(middle), readFileSync(storeOf(place))];
  const flipped = (at) => Buffer.from(whole).fill(whole[at] ^ 1, at, at + 1);
  for (const [content, why] of [
    [null, 'is missing'],
    [readFileSync(first), 'is not the backup that this chain continues'],
    [whole.subarray(0, 2048), 'is damaged'],
    [flipped(whole.indexOf('store.db.rows') + 600), 'is damaged'],
    [flipped(whole.indexOf('store.db.index') + 512), 'is damaged'],
  ]) {
    if (content === null) rmSync(middle);
    else writeFileSync(middle, content);
    expect(await cli(place, 'restore', last, '--replace')).toMatchObject({
      code: 4,
      what: expect.stringContaining(`${middle} ${String(why)}`),
    });
    expect(await cli(place, 'restore', last, '--check')).toMatchObject({
      code: 4,
      what: expect.stringContaining(`${middle} ${String(why)}`),
    });
  }
  writeFileSync(middle, whole);
  expect(await cli(place, 'restore', last, '--check')).toMatchObject({ code: 0, checked: 3 });
  expect(readdirSync(join(place.home, '..'))).toEqual(['state']);
  expect(readFileSync(storeOf(place)).equals(store)).toBe(true);

  const refusal = async (file, since) => (await cli(place, 'backup', file, '--since', since)).what;
  const [file, plain] = [join(chain.directory, 'next'), join(chain.directory, 'plain')];
  for (const length of [0, 2048, whole.length - 512, whole.length - 1]) {
    writeFileSync(middle, whole.subarray(0, length));
    for (const since of [middle, last]) {
      expect(await refusal(file, since)).toContain(`${middle} is damaged`);
    }
  }
  writeFileSync(middle, whole);
  const onStep = () => rmSync(middle, { force: true });
  const during = await backUp(place.home, {
    file,
    home: place.home,
    since: last,
    passphrase: null,
    version: '0',
    onStep,
  });
  expect(during.problem.what).toContain(`${middle} is missing`);
  expect(await refusal(file, last)).toContain(`${middle} is missing`);
  expect(await refusal(join(newHome(), 'next'), first)).toContain('not in the same directory');
  await cli(place, 'backup', plain);
  expect(readFileSync(plain).includes('"schema":"skein.backup.v1"')).toBe(true);
  expect(await refusal(file, plain)).toContain('--incremental');
  expect(existsSync(file)).toBe(false);

  symlinkSync(first, join(chain.directory, 'latest'));
  expect(
    (await cli(place, 'backup', file, '--since', join(chain.directory, 'latest'))).chain,
  ).toMatchObject([{ name: '0.backup' }]);
}, 300_000);

it('restores old history that was damaged between two backups, and says so', async () => {
  const [place, chain] = [newPlace(), newChain()];
  await work(place, 1);
  await chain.add(place);
  sql(
    storeOf(place),
    `INSERT INTO record SELECT realm, host, 'flow', 'state', 'planted', 1, '1', NULL FROM host`,
  );
  await chain.add(place);
  for (const flags of [['--check'], []]) {
    expect(await cli(newPlace(), 'restore', chain.files[1], ...flags)).toMatchObject({
      code: 1,
      damaged: [expect.stringContaining('planted')],
    });
  }
}, 300_000);

it('never brings back an erased user', async () => {
  const [place, chain] = [newPlace(), newChain()];
  const app = await opened(shop(), { home: place.home });
  await visit(app, 'ann', 'Quixobar');
  await chain.add(place);
  await visit(app, 'bob', 'Zanzubar');
  await chain.add(place);
  await app.forgetUser('ann');
  await chain.add(place);
  await app.close();
  expect(filesWith((await restored(chain.files[2])).home, 'Quixobar')).toEqual([]);
  expect(filesWith((await restored(chain.files[1])).home, 'Quixobar')).not.toEqual([]);
  expect((await cli(place, 'restore', chain.files[1], '--replace')).code).toBe(0);
  expect(filesWith(place.home, 'Quixobar')).toEqual([]);
  expect(filesWith(place.home, 'Zanzubar').length > 0).toBe(true);
  await chain.add(place);
}, 300_000);

it('each incremental backup restores its version of a file that grows, changes in place, is deleted and is recreated', async () => {
  const [place, chain] = [newPlace(), newChain()];
  await work(place, 1);
  const [path, large] = ['mesh/jobs/1/output', randomBytes(100_000).toString('hex')];
  mkdirSync(join(place.home, path, '..'), { recursive: true });
  // To these backups, every file is old enough to be recognized by its times.
  const now = Date.now;
  const clock = vi.spyOn(Date, 'now').mockImplementation(() => now() + 10_000);
  onTestFinished(() => clock.mockRestore());
  const versions = [large, large, `${large}a`, `${large}ab`, `${large}ac`, null, large];
  for (const [i, text] of versions.entries()) {
    if (text === null) rmSync(join(place.home, path));
    else if (text !== versions[i - 1]) writeFileSync(join(place.home, path), text);
    expect((await chain.add(place)).bytes > large.length).toBe([0, 4, 6].includes(i));
  }
  for (const [i, text] of versions.entries()) {
    const file = join((await restored(chain.files[i])).home, path);
    expect(existsSync(file) ? readFileSync(file, 'utf8') : null).toBe(text);
  }
}, 300_000);

it('bundles only the git history that is new', async () => {
  const [top, directory] = [
    repository('chain', { ...CALCULATOR, large: randomBytes(200_000).toString('hex') }),
    newHome(),
  ];
  await work({ home: join(top, '.skein') }, 1);
  const common = { passphrase: null, version: '0', onStep() {} };
  const states = [];
  for (const [i, commands] of [
    ['branch skein/1'],
    ['commit --allow-empty -m more', 'branch skein/2'],
    ['branch -D skein/1', 'branch skein/3 HEAD^'],
  ].entries()) {
    for (const command of commands) git(top, ...command.split(' '));
    const since = i === 0 ? undefined : join(directory, String(i - 1));
    const { value } = await backUp(top, {
      ...common,
      file: join(directory, String(i)),
      incremental: true,
      since,
    });
    expect(value.bytes > 100_000).toBe(i === 0);
    states.push(git(top, 'for-each-ref', 'refs/heads/skein'));
  }
  for (const [i, refs] of states.entries()) {
    const copy = repository('copy', {});
    expect(
      await restore(copy, { ...common, file: join(directory, String(i)), replace: false }),
    ).toMatchObject({ ok: true });
    expect(git(copy, 'for-each-ref', 'refs/heads/skein')).toBe(refs);
  }
}, 300_000);

it('backs up live fleets that use every feature with exit code 0', async () => {
  const { top, at, starts } = scene();
  const place = embeddedPlace(join(top, '.skein'));
  const Mode = defineFlag('mode', { default: 'safe', values: ['safe', 'fast'] });
  const [Order, Packed] = ['order', 'packed'].map((type) => defineContract(type, Type.Object({})));
  const pack = agent('pack', { offers: [Order], outputs: [Packed] }, async (_, ctx) => {
    ctx.emit(Packed, {});
    return ctx.flag(Mode);
  });
  const warehouse = await place.open(
    fleet({ name: 'warehouse', agents: [pack], outputs: [Packed], flags: [Mode] }),
  );
  const received = Promise.withResolvers();
  const ship = agent('ship', { inputs: [Packed] }, () => received.resolve());
  await place.open(
    fleet({
      name: 'shipping',
      agents: [ship],
      sources: [{ contract: Packed, fleet: 'warehouse' }],
    }),
  );
  const coders = await place.open(team(top).definition);
  const Refund = defineContract('shop.intent.refund.v1', Type.Object({}));
  const desk = agent('desk', { offers: [Refund] }, () => null);
  const clock = agent(
    'clock',
    { offers: [Add] },
    async (_, ctx) => (await ctx.gather(Vote, {})).id,
  );
  const app = await place.open(shop({ budget: { usd: 10 }, retention: { maxAgeMs: 86_400_000 } }));
  const edge = await place.open(
    fleet({
      name: 'edge',
      agents: [desk, clock],
      schedules: [{ cron: '* * * * * *', contract: Add, data: { text: '' } }],
      policy: `@approval("a refund needs a person") forbid (principal, action == Action::"${Refund.type}", resource);`,
    }),
  );
  await joined(edge, {
    members: ['m'],
    actions: [Switch],
    offers: [Vote],
    answer: () => 'yes',
    prepare() {},
    commit() {},
  });
  const project = scratchProject();
  project.write({ 'fleet.ts': SOURCE.replace("'shop'", "'served'") });
  const served = await up(project, `--home ${place.home} --listen 0`);
  try {
    await visit(app, 'ann', 'Quixobar');
    await visit(app, 'bob', 'Zanzubar');
    await app.forgetUser('bob');
    await edge.send(Refund, {});
    await edge.call(Add, { text: '' });
    await edge.mesh.act(Switch, { version: 1 });
    await (
      await place.connect({ name: 'later', queueWhenDown: true, timeoutMs: 0 })
    ).send(Add, { text: '' });
    expect((await cli(place, 'messages', 'Quixobar', '--fleet', 'shop')).out).toContain(
      'cannot do Quixobar',
    );
    expect((await cli(place, 'halt', 'venue/x', '--reason', 'a test')).out).toContain('halt/1');
    await warehouse.setFlag(Mode, 'fast');
    expect(await warehouse.call(Order, {})).toBe('fast');
    await received.promise;
    // One coding task has landed, and the agent of another is at work during the first two backups.
    const job = (task) => ({
      request: { task, title: 'Add a word', text: 'USE alpha', branch: `skein/${task}` },
    });
    expect(await coders.call(Job, job('t1'))).toMatchObject({ state: 'landed' });
    writeFileSync(at('gate'), '');
    const { id } = await coders.send(Job, job('t2'));
    await expect.poll(() => starts().length, { timeout: 120_000 }).toBe(2);
    const chain = newChain();
    const plain = await cli(place, 'backup', join(chain.directory, 'plain'));
    expect(plain, plain.out).toMatchObject({ code: 0, left: [] });
    expect(plain.ledgers.filter(({ sound }) => !sound)).toEqual([]);
    await chain.add(place);
    await app.call(Tell, { who: 'ann', text: 'more' });
    rmSync(at('gate'));
    const { commit } = await coders.result(id);
    await chain.add(place);
    for (const file of [join(chain.directory, 'plain'), ...chain.files]) {
      const clone = repository('copy', {});
      const copy = embeddedPlace(join(clone, '.skein'));
      const { code, out } = await cli(copy, 'restore', file);
      expect(code, out).toBe(0);
      await expectVerified(copy);
      if (file !== chain.files[1]) continue;
      expect(git(clone, 'show', `${commit}:notes`)).toContain('alpha');
      const again = await copy.open(
        fleet({ name: 'warehouse', agents: [pack], outputs: [Packed], flags: [Mode] }),
      );
      expect(await again.call(Order, {})).toBe('fast');
    }
  } finally {
    rmSync(at('gate'), { force: true });
    await served.stop('SIGKILL');
  }
}, 300_000);

it('chooses an upload part size that fits the state into 10,000 parts', () => {
  for (const gibibytes of [0, 1, 157, 1000, 5000]) {
    const bytes = partBytes(gibibytes * 2 ** 30);
    expect(bytes * 10_000 > 2 * gibibytes * 2 ** 30).toBe(true);
    expect(bytes >= 5 * 2 ** 20).toBe(true);
    expect(bytes <= 5 * 2 ** 30).toBe(true);
  }
});

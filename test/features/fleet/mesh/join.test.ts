import { existsSync, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { expect, test } from 'vitest';
import { joinMesh } from '../../../../src/features/fleet/index.ts';
import { LINE_BYTES_MAX } from '../../../../src/features/fleet/mesh/members/lines.ts';
import { fleet } from '../../../../src/entry/index.ts';
import { scratchProject } from '../../../manual/examples.ts';
import { newHome, opened } from '../running-fleets.ts';
import {
  command,
  idle,
  joined,
  lineClient,
  outcomes,
  PATIENT,
  recorder,
  SAFE,
  Switch,
  Vote,
} from './meshes.ts';

const edge = fleet({ name: 'edge', agents: [idle] });
const namesOf = async ({ mesh }) => (await mesh.members()).map(({ name }) => name);

test('thousands of members on one connection commit on their own clock, except one that is halted meanwhile', async ({
  annotate,
}) => {
  await annotate('waits for the target time');
  const app = await opened(edge);
  const clock = () => performance.timeOrigin + performance.now() + 3_600_000;
  const members = Array.from({ length: 2000 }, (_, i) => `sensor-${i}`);
  const [early, aborted] = [[], []];
  await joined(app, {
    members,
    clock,
    labels: { zone: 'a' },
    actions: [Switch],
    prepare: async (_payload, { member }) =>
      member === 'sensor-0' && command(app.home, 'halt', 'agent:edge/sensor-1'),
    commit: (_payload, _prepared, { member, at }) => clock() < at && early.push(member),
    abort: (_payload, _prepared, { member }) => aborted.push(member),
  });
  const result = await app.mesh.act(
    Switch,
    { version: 1 },
    { ...SAFE, labels: { zone: 'a' }, quorum: 1, idempotencyKey: 'k' },
  );
  expect(result.counts).toMatchObject({ invited: 2000, committed: 1999, aborted: 1 });
  expect(early).toEqual([]);
  expect(aborted).toEqual(['sensor-1']);
  expect(await app.mesh.act(Switch, { version: 1 }, { idempotencyKey: 'k' })).toEqual(result);
  const { clockOffsetMs, clockBoundMs, ...listed } = (await app.mesh.members())[1];
  expect(listed).toMatchObject({ name: 'sensor-0', kind: 'joined', labels: { zone: 'a' } });
  expect(Math.abs(clockOffsetMs - 3_600_000)).toBeLessThanOrEqual(clockBoundMs + 5);
});

test('joined members answer gathers, join again after a restart, and leave', async () => {
  const app = await opened(edge);
  const errors = [];
  const answer = (_payload, { member }) => (member === 'wrong' ? 7 : `${member} agrees`);
  const voters = await joined(app, {
    members: ['right', 'wrong'],
    offers: [Vote],
    answer,
    onError: ({ code }) => errors.push(code),
  });
  await app.close();
  await expect.poll(() => voters.isConnected, PATIENT).toBe(false);
  const again = await opened(edge, { home: app.home });
  await expect.poll(() => voters.isConnected, PATIENT).toBe(true);
  expect(errors).toEqual(['closed']);
  expect(await again.mesh.gather(Vote, {})).toMatchObject({
    answers: [{ value: 'right agrees' }],
    failures: [{ member: 'wrong' }],
  });
  await voters.leave();
  await expect.poll(() => namesOf(again), PATIENT).toEqual(['idle']);
});

test.each(['keeps running', 'is restarted'])(
  'a member that %s does not repeat an action after a restore',
  async (how) => {
    const first = await opened(edge);
    const { home } = first;
    const backup = join(newHome(), 'edge.backup');
    expect((await command(home, 'backup', backup)).code).toBe(0);
    const commits = [];
    const options = {
      members: ['a'],
      actions: [Switch],
      commit: ({ version }) => commits.push(version),
    };
    const members = await joined(first, options);
    await first.mesh.act(Switch, { version: 1 }, { ...SAFE, idempotencyKey: 'once' });
    expect((await command(home, 'backup', `${backup}.later`)).code).toBe(0);
    if (how === 'is restarted') await members.leave();
    await first.close();
    expect((await command(home, 'restore', backup, '--replace')).code).toBe(0);
    const restored = await opened(edge, { home });
    if (how === 'is restarted') await joined(restored, options);
    await expect.poll(() => namesOf(restored), PATIENT).toContain('a');
    const repeat = await restored.mesh.act(
      Switch,
      { version: 1 },
      { ...SAFE, idempotencyKey: 'once' },
    );
    expect(repeat.members).toMatchObject([
      { outcome: 'aborted', reason: 'it may have already committed once' },
    ]);
    await restored.mesh.act(Switch, { version: 2 }, SAFE);
    expect(commits).toEqual([1, 2]);
  },
);

test('a member with its own commitLog does not repeat an action for a fleet in another state directory', async () => {
  const commits = [];
  const commitLog = join(newHome(), 'not', 'there', 'yet');
  const options = {
    members: ['a'],
    actions: [Switch],
    commitLog,
    commit: ({ version }) => commits.push(version),
  };
  const results = [];
  for (const version of [1, 2]) {
    const app = await opened(edge);
    const members = await joined(app, options);
    results.push(
      ...(await app.mesh.act(Switch, { version }, { ...SAFE, idempotencyKey: 'once' })).members,
    );
    await members.leave();
    await app.close();
    expect(existsSync(join(app.home, 'members-edge.commits'))).toBe(false);
  }
  expect(results[1]).toMatchObject({
    outcome: 'aborted',
    reason: 'it may have already committed once',
  });
  expect(commits).toEqual([1]);
});

test('with commitLog: false, a member needs no storage, and commits an idempotency key again after a restore has lost it', async () => {
  const first = await opened(edge);
  const { home } = first;
  const backup = join(newHome(), 'edge.backup');
  expect((await command(home, 'backup', backup)).code).toBe(0);
  mkdirSync(join(home, 'members-edge.commits'));
  const commits = [];
  await joined(first, {
    members: ['a'],
    actions: [Switch],
    commitLog: false,
    commit: ({ version }) => commits.push(version),
  });
  await first.mesh.act(Switch, { version: 1 }, { ...SAFE, idempotencyKey: 'daily' });
  await first.close();
  expect((await command(home, 'restore', backup, '--replace')).code).toBe(0);
  const restored = await opened(edge, { home });
  await expect.poll(() => namesOf(restored), PATIENT).toContain('a');
  await restored.mesh.act(Switch, { version: 2 }, { ...SAFE, idempotencyKey: 'daily' });
  expect(commits).toEqual([1, 2]);
});

test("joining with an unusable commitLog, the member's record of committed actions, fails immediately", async () => {
  const app = await opened(edge);
  const options = { members: ['a'], actions: [Switch], commit() {} };
  for (const commitLog of [true, '', 1]) {
    await expect(joined(app, { ...options, commitLog })).rejects.toThrow(
      /commitLog.*the path of a directory, or false/,
    );
  }
  const commitLog = join(app.home, 'file');
  writeFileSync(commitLog, '');
  await expect(joined(app, { ...options, commitLog })).rejects.toThrow(
    `cannot open the commit log in ${commitLog}`,
  );
  expect(await namesOf(app)).toEqual(['idle']);
});

test('a member commits nothing, and no other joins, while the state directory cannot store the ids of commits', async () => {
  const app = await opened(edge);
  const commits = [];
  const options = { actions: [Switch], commit: ({ version }) => commits.push(version) };
  await joined(app, { ...options, members: ['a'] });
  mkdirSync(join(app.home, 'members-edge.commits'));
  const { members } = await app.mesh.act(Switch, { version: 1 }, { ...SAFE, members: ['a'] });
  expect(JSON.stringify(members)).toContain("cannot store the action's id");
  expect(commits).toEqual([]);
  await expect(joined(app, { ...options, members: ['b'] })).rejects.toThrow(
    'Set commitLog to another directory',
  );
});

test('a member refuses to repeat an action that the fleet has forgotten for one day, or for longer if commitLog is set', async () => {
  let log = '';
  const actAfter = async (hours, isChosen = false) => {
    const app = await opened(edge);
    const file = join(app.home, 'members-edge.commits');
    writeFileSync(
      file,
      log.replaceAll(/@(\d+)/g, (_, at) => `@${at - hours * 3_600_000}`),
    );
    const member = await joined(app, {
      members: ['a'],
      actions: [Switch],
      commit() {},
      ...(isChosen && { commitLog: app.home }),
    });
    const { members } = await app.mesh.act(
      Switch,
      { version: 1 },
      { ...SAFE, idempotencyKey: 'daily' },
    );
    await member.leave();
    await app.close();
    log = readFileSync(file, 'utf8');
    return members[0].outcome;
  };
  expect(await actAfter(0, true)).toBe('committed');
  expect(log).toMatch(/^\w{16} \w{16}\n$/); // as version 0.4.0 wrote it
  expect(await actAfter(0)).toBe('aborted');
  expect(await actAfter(24)).toBe('committed');
  expect(await actAfter(23)).toBe('aborted');
  expect(await actAfter(1, true)).toBe('aborted');
  expect(await actAfter(0)).toBe('committed');
});

test('a member that cannot store the id of an action in its commitLog aborts it', async () => {
  const app = await opened(edge);
  const calls = [];
  await joined(app, {
    members: ['a'],
    actions: [Switch],
    commitLog: app.home,
    commit: () => calls.push('commit'),
    abort: () => calls.push('abort'),
  });
  mkdirSync(join(app.home, 'members-edge.commits'));
  const { members } = await app.mesh.act(Switch, { version: 1 }, SAFE);
  expect(members).toMatchObject([
    { outcome: 'aborted', reason: expect.stringContaining("cannot store the action's id") },
  ]);
  expect(calls).toEqual(['abort']);
});

test('a joined process that spins and then dies takes down only its own members', async ({
  annotate,
}) => {
  await annotate('starts a process, and waits for the target time');
  const app = await opened(edge);
  const project = scratchProject();
  project.write({
    'spin.ts': `import { defineContract, joinMesh, Type } from 'skein';
      const actions = [defineContract('${Switch.type}', Type.Object({ version: Type.Integer() }))];
      await joinMesh({ home: process.argv[2], members: ['spinning'], actions, prepare() { for (;;); }, commit() {} });
      console.log('joined');`,
  });
  const spinning = project.start('exec node spin.ts "$1"', { args: [app.home] });
  await spinning.waitFor(/joined/);
  await joined(app, {
    members: ['steady'],
    actions: [Switch],
    commit: () => void spinning.stop('SIGKILL'),
  });
  const result = await app.mesh.act(Switch, { version: 1 }, { ...SAFE, quorum: 0.5 });
  expect(outcomes(result)).toEqual({ spinning: 'unknown', steady: 'committed' });
  await expect.poll(() => namesOf(app), PATIENT).toEqual(['idle', 'steady']);
});

test('joinMesh refuses a name that is taken, and says when no fleet runs', async () => {
  const app = await opened(edge);
  await joined(app, { members: ['first'] });
  for (const name of ['first', 'idle', 'idle.2']) {
    await expect(joined(app, { members: ['other', name] })).rejects.toMatchObject({
      code: 'name-taken',
    });
  }
  await expect.poll(() => namesOf(app), PATIENT).toEqual(['first', 'idle']);
  await expect(joined(app, { members: ['a', 'a'] })).rejects.toThrow('a twice');
  await expect(joined(app, { members: ['a'], actions: [Switch] })).rejects.toThrow(
    'actions and commit',
  );
  await expect(
    joinMesh({ home: newHome(), fleet: 'edge', members: ['a'], timeoutMs: 0 }),
  ).rejects.toMatchObject({
    code: 'not-running',
  });
});

test('the join socket is private to its owner and rejects malformed lines', async () => {
  const app = await opened(edge);
  const path = readFileSync(join(app.home, 'members-edge.path'), 'utf8');
  expect([path, dirname(path)].map((one) => statSync(one).mode & 0o777)).toEqual([0o600, 0o700]);
  const [client, other] = [lineClient(app), lineClient(app)];
  other.send({ type: 'join', members: ['other'] });
  await other.next('joined');
  const lines = [
    ['{"type":', 'invalid-line', 'JSON'],
    ['null', 'invalid-line', '"type"'],
    [{ type: 'constructor' }, 'invalid-line', '"type"'],
    [{ type: 'join', members: ['a b'] }, 'invalid-line', 'members'],
    [{ type: 'join', members: ['a'], actions: ['switch'] }, 'invalid-line', 'type of a contract'],
    [{ type: 'frame', frame: {} }, 'invalid-line', 'not expected'],
    ['x'.repeat(LINE_BYTES_MAX + 1), 'line-too-long', 'bytes'],
    [{ type: 'join', members: ['other'] }, 'name-taken', 'other'],
    [{ type: 'join', members: ['idle'] }, 'name-taken', 'idle'],
  ];
  for (const [line, code, text] of lines) {
    client.send(line);
    expect(await client.next('error')).toMatchObject({
      code,
      message: expect.stringContaining(text),
    });
  }
  client.send({ type: 'committed', run: 'none', member: 'other', at: 1 });
  client.send({ type: 'join', members: ['voter'], offers: [Vote.type] });
  await client.next('joined');
  expect(await namesOf(app)).toEqual(['idle', 'other', 'voter']);
  const gather = app.mesh.gather(Vote, {});
  client.send({ type: 'answer', call: (await client.next('ask')).calls[0].call, value: 'yes' });
  expect((await gather).answers).toMatchObject([{ member: 'voter', value: 'yes' }]);
});

test("a client of the raw socket protocol gets the commit decision before the target time and reports its members' outcomes", async ({
  annotate,
}) => {
  await annotate('waits for the target time');
  const app = await opened(edge);
  const [client, dying, steady] = [lineClient(app), lineClient(app), recorder()];
  const members = ['done', 'halted', 'late', 'thrown'];
  client.send({ type: 'join', members, actions: [Switch.type] });
  dying.send({ type: 'join', members: ['dying'], actions: [Switch.type] });
  await Promise.all([
    client.next('joined'),
    dying.next('joined'),
    joined(app, { members: ['steady'], actions: [Switch], ...steady.handlers }),
  ]);
  const acted = app.mesh.act(Switch, { version: 1 }, SAFE);
  const { run, payload } = await client.next('prepare');
  expect(payload).toEqual({ version: 1 });
  client.send({ type: 'prepared', run, member: members[0] });
  client.send({ type: 'all-prepared', run, members: [...members, 'unknown'] });
  dying.send({ type: 'prepared', run: (await dying.next('prepare')).run, member: 'dying' });
  const { at } = await client.next('commit');
  await dying.next('commit');
  dying.socket.destroy();
  expect((await command(app.home, 'halt', 'agent:edge/halted')).code).toBe(0);
  expect((await client.next('abort')).members).toEqual(['halted']);
  client.send({ type: 'aborted', run, member: 'halted' });
  client.send({ type: 'committed', run, member: 'done', at: at + 7 });
  client.send({ type: 'missed', run, member: 'late' });
  client.send({ type: 'failed', run, member: 'thrown', error: 'broken', at });
  const result = await acted;
  expect(outcomes(result)).toEqual({
    done: 'committed',
    dying: 'unknown',
    halted: 'aborted',
    late: 'missed',
    steady: 'committed',
    thrown: 'failed',
  });
  expect(Math.abs(result.members[0].lateMs - 7)).toBeLessThan(3);
});

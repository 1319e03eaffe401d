import { expect, it } from 'vitest';
import { publicMembers } from '../../../../../src/features/fleet/mesh/members/member-info.ts';
import { meshHealth } from '../../../../../src/features/fleet/mesh/core/index.ts';
import { World } from './world.ts';

/** One host on each node. Every member has its own `does`, through which a test breaks it. */
function mesh(sizes: Record<string, number>) {
  const [world, members, hosts] = [new World(), {}, {}];
  world.startRoot();
  for (const [node, length] of Object.entries(sizes)) {
    world.startNode(node);
    members[node] = Array.from({ length }, (_, i) => ({ name: `${node}${i}`, does: {} }));
    hosts[node] = world.startHost(node, members[node]);
  }
  world.run(3_000);
  const status = () => {
    world.nodes
      .get('a')
      .input({ type: 'survey', query: 0, selection: {}, heal: false, health: true });
    const { sectors, members: conflicted } = world.answer(({ type }) => type === 'members');
    return { ...meshHealth(sectors), sectors, conflicted };
  };
  return { world, members, hosts, status };
}

const names = (members) => members.map(({ name }) => name);
const set = (members, does) => members.forEach((member) => Object.assign(member.does, does));

it('a failing cluster is skipped, probed through its healthiest member, and invited again', () => {
  const { world, members, status } = mesh({ a: 10, b: 290 });
  const leads = () =>
    names(world.survey('b', { members: ['sector/a'] }).filter(({ role }) => role === 'lead'));
  const invitedOnA = () =>
    names(world.act('b', { priority: 1 }).members.filter(({ node }) => node === 'a'));
  expect(leads()).toEqual(['a0']);
  set(members.a.slice(0, 4), { commit: 'throw' });
  world.act('b');
  expect(leads()).toEqual(['a4']);
  expect(status().sectors).toMatchObject([
    { active: 0, trippedClusters: ['cluster/a/1'] },
    { clusters: 10 },
  ]);
  expect(world.act('b', { priority: 1 }).counts).toMatchObject({ committed: 290, quarantined: 10 });
  expect(world.act('b').counts).toMatchObject({ invited: 300, committed: 296 });
  set(members.a, { commit: 'throw' });
  world.run(30_000);
  expect(invitedOnA()).toEqual(['a4']);
  expect(invitedOnA()).toEqual([]);
  set(members.a, { commit: undefined });
  world.run(60_000);
  expect(invitedOnA()).toEqual(['a5']);
  expect(invitedOnA()).toEqual(names(members.a));
});

it('two failing sectors open the circuit breaker of the whole mesh, which closes when an operator resets one of them', () => {
  const { world, members, status } = mesh({ a: 100, b: 100, c: 400 });
  set([...members.a, ...members.b], { commit: 'throw' });
  world.act('a');
  expect(status()).toMatchObject({ breaker: 'open', mode: 'DEGRADED_MODERATE' });
  expect(world.act('a', { priority: 2 }).reason).toContain("the mesh's breaker is open");
  expect(world.act('a', { priority: 3 }).counts.committed).toBe(400);
  world.survey('c', { members: ['sector/a'] }, true);
  expect(status()).toMatchObject({ breaker: 'closed', active: 500 });
});

it('an action returns only once open circuit breakers are stored, and a restarted node keeps them for their remaining time', () => {
  const { world, members, status } = mesh({ a: 1, b: 100 });
  const node = world.nodes.get('b');
  node.input({ type: 'restore', record: null });
  expect(world.act('a').counts.committed).toBe(101); // no write, which nothing would answer
  set(members.b, { commit: 'throw' });
  const id = world.ask('a');
  const { record } = world.answer(({ type }) => type === 'store-sector');
  world.run(10_000);
  expect(world.records.get(id).result).toBeUndefined();
  node.input({ type: 'sector-stored', error: 'disk full' });
  expect(world.resultOf(id).counts.failed).toBe(100);
  expect(status().sectors[1].storeError).toBe('disk full');
  expect(world.answer(({ type }) => type === 'store-sector').record).toEqual(record);

  node.isAlive = false;
  world.startNode('b').input({ type: 'restore', record });
  world.run(15_000);
  expect(status().sectors[1]).toMatchObject({
    members: 100,
    breaker: 'open',
    trippedClusters: { length: 4 },
  });
  world.run(5_000);
  expect(status().sectors[1].breaker).toBe('half-open');
  set(members.b, { commit: undefined });
  world.ask('a', { priority: 1 });
  expect(world.answer(({ type }) => type === 'store-sector').record.breakers).toEqual([]);
});

it('among 150 members of one host, one that prepares after the commit decision still commits, and one that has left does not', () => {
  const { world, members, hosts } = mesh({ a: 150 });
  members.a[0].takesMs = 5_000;
  const id = world.ask('a', { marginMs: 2_000 });
  world.run(4_500);
  expect(world.records.get(id).decision.reason).toBe('149 of 150 members prepared');
  hosts.a.input({ type: 'leave', name: 'a1' });
  expect(world.resultOf(id).counts).toMatchObject({ inWindow: 149, aborted: 1 });
  expect(names(world.callsOf(id, 'commit'))).toEqual([...names(members.a).slice(2), 'a0']);
});

it('a member that reports a data conflict is quarantined at once, and no circuit breaker opens', () => {
  const { world, members, status } = mesh({ a: 30, b: 10 });
  set(members.b, { prepare: 'throw', conflict: 'HASH_MISMATCH' });
  const { id, counts } = world.act('a', { quorum: 0.5 });
  expect(counts).toMatchObject({ committed: 30, failed: 10 });
  expect(status().conflicted[0].conflict).toMatchObject({
    member: 'b0',
    operation: id,
    priority: 4,
  });
  expect(status().sectors[1]).toMatchObject({ quarantined: 10, trippedClusters: [] });
  expect(world.survey('a', { members: ['cluster/b/1'] }, true)).toHaveLength(10);
  expect(status().conflicted).toEqual([]);
});

it.each(['host', 'node', 'node and root'])(
  'losing a %s with most of the members degrades the mesh, so that an action with a priority needs approval',
  (lost) => {
    const { world, hosts, status } = mesh({ a: 4, b: 6 });
    (lost === 'host' ? hosts.b : world.nodes.get('b')).isAlive = false;
    world.announceNodes();
    if (lost === 'node and root') {
      world.root.isAlive = false;
      world.startRoot();
    }
    world.run(15_000);
    expect(status()).toMatchObject({
      mode: 'DEGRADED_SEVERE',
      sectors: [{ lost: 0 }, { lost: 6 }],
    });
    expect(world.act('a', { priority: 3 }).reason).toContain('needs approval');
    expect(world.calls).toEqual([]);
    expect(world.act('a', { priority: 3, approvedBy: 'ops' }).reason).toBe(
      '4 of 4 members prepared; approved by ops',
    );
    expect(world.act('a').counts.committed).toBe(4);
    if (lost === 'node') world.survey('a', { members: ['sector/b'] }, true);
    else world.run(600_000);
    expect(status()).toMatchObject({ mode: 'FULL', members: 4 });
  },
);

it('an action that lists only its unsuccessful members keeps counts exact and root traffic independent of the member count', () => {
  const [few, many] = [30, 1500].map((size) => {
    const { world, members } = mesh({ a: size, b: size });
    set([members.b[7]], { commit: 'throw' });
    const before = world.bytesToRoot;
    const result = world.act('a', { outcomes: 'exceptions' });
    const bytes = world.bytesToRoot - before;
    expect(names(result.members)).toEqual(['b7']);
    expect(result).toMatchObject({ counts: world.act('a').counts, unreachable: [] });
    return bytes;
  });
  expect(many).toBeLessThan(1.2 * few);
});

function survey(world, mode) {
  const before = world.bytesToRoot;
  world.nodes.get('a').input({ type: 'survey', query: 0, selection: {}, heal: false, ...mode });
  return { ...world.answer(({ type }) => type === 'members'), bytes: world.bytesToRoot - before };
}

/** Each member has a host of its own. */
function pooled(size: number) {
  const world = new World();
  world.startRoot();
  world.startNode('a');
  const members = Array.from({ length: size }, (_, i) => ({
    name: `m${i}`,
    pool: 'devices',
    takesMs: 100 * i,
    does: {},
  }));
  const hosts = members.map(
    (member, i) => (world.run(10), world.startHost('a', [member], { delayMs: 0.1 + i / 100 })),
  );
  world.run(3_000);
  const summaries = () =>
    survey(world, { health: true, summaries: true }).sectors[0].clusterSummaries;
  const close = (i: number) =>
    world.nodes.get('a').input({ type: 'host-closed', host: hosts[i].key });
  return { world, members, summaries, close };
}

it('a cluster of separate hosts reports its impedances, and has a new lead as soon as one is lost', () => {
  const { world, summaries, close } = pooled(31);
  world.act('a');
  const [full, rest] = summaries();
  expect(full).toMatchObject({
    members: 30,
    active: 30,
    lead: 'm0',
    slowest: 'm29',
    breaker: 'closed',
  });
  expect([full.medianImpedanceMs, full.p95ImpedanceMs].map((ms) => Math.round(ms / 100))).toEqual([
    14, 28,
  ]);
  expect(rest).toMatchObject({ members: 1, lead: 'm30' });
  close(0);
  expect(summaries()[0]).toMatchObject({ name: full.name, members: 29, lead: 'm1' });
});

it('a new member is not assigned to a cluster whose circuit breaker is open, but a reconnecting member returns to it', () => {
  const { world, members, summaries, close } = pooled(10);
  set(members.slice(0, 4), { commit: 'throw' });
  world.act('a');
  world.startHost('a', [{ name: 'new', pool: 'devices' }]);
  close(9);
  world.run(5_000); // the closed host connects again
  expect(summaries()).toMatchObject([
    { members: 10, active: 0, breaker: 'open' },
    { members: 1, active: 1, breaker: 'closed' },
  ]);
});

it('a health report grows with the number of clusters, not members, and grouping makes a member list five times smaller', () => {
  const bytes = (size: number, mode) => survey(mesh({ a: size }).world, mode).bytes;
  const health = { health: true, summaries: true };
  expect(bytes(30, health) - bytes(2, health)).toBeLessThan(20);
  expect((bytes(600, health) - bytes(30, health)) / 19).toBeLessThan(200);
  expect(bytes(600, { grouped: true })).toBeLessThan(bytes(600, {}) / 5);
});

it('a member list that is compressed by grouping similar members expands to the same list as an uncompressed one', () => {
  const { world, members } = mesh({ a: 70 });
  set(members.a.slice(0, 2), { commit: 'throw' });
  world.startHost('a', [
    'x',
    'y',
    { name: 'z', labels: { zone: 'z' } },
    { name: 'slow', labels: { zone: 'z' }, takesMs: 900 },
  ]);
  world.run(10_000);
  world.act('a');
  survey(world, { selection: { members: ['a40'] }, quarantine: true });
  const list = (mode) =>
    survey(world, mode)
      .members.flatMap((info) => publicMembers(info, true))
      .map((member) => ({
        ...member,
        clockBoundMs: 0,
        impedanceMs: Math.round(member.impedanceMs),
      }));
  expect(list({ grouped: true })).toHaveLength(74);
  expect(list({ grouped: true })).toEqual(list({}));
});

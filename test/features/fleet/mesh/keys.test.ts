// Members and external agents with keys of their own, on a real embedded fleet.
import { hash } from 'node:crypto';
import { once } from 'node:events';
import {
  appendFileSync,
  existsSync,
  mkdirSync,
  readFileSync,
  statSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { createServer } from 'node:http';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { expect, onTestFinished, test } from 'vitest';
import { z } from 'zod';
import { partitionDirectory } from '../../../../src/features/fleet/index.ts';
import {
  findContradictions,
  memberSignatures,
} from '../../../../src/features/fleet/inspect/proof-statements.ts';
import { KeyChange, KeyState } from '../../../../src/features/fleet/keys/key-state.ts';
import { openKeyStorage } from '../../../../src/features/fleet/keys/key-storage.ts';
import { KeyRegistry } from '../../../../src/features/fleet/keys/registry.ts';
import { SigningKey } from '../../../../src/features/fleet/keys/signing-key.ts';
import {
  agent,
  connectFleet,
  defineContract,
  fleet,
  http,
  Type,
  worker,
} from '../../../../src/entry/fleet.ts';
import { openResponseSigner } from '../../../../src/entry/member.ts';
import { backUp, restore } from '../../../../src/operations/backup/index.ts';
import { startApi } from '../../../surfaces/http/fixture.ts';
import { runCli } from '../places.ts';
import { newHome } from '../running-fleets.ts';
import {
  disconnect,
  keyHolder,
  memberNamed,
  newKey,
  joinWithKey,
  signedAnswer,
} from './key-holders.ts';
import { checkSender } from './member-proofs.ts';
import { command, idle, joined, lineClient, PATIENT, SAFE, Switch, Vote } from './meshes.ts';
import { LONG_LEASE, rawClient, remote } from './remote-members.ts';

const DAY_MS = 86_400_000;
const voter = { offers: [Vote], answer: (_, { member }) => `${member} agrees` };

async function open(agents = [idle], home = join(newHome(), '.skein')) {
  const app = await fleet({ name: 'edge', agents }).open({ home, onEvent() {} });
  onTestFinished(() => app.close());
  return app;
}

async function serve() {
  const api = await startApi({ fleets: [fleet({ name: 'edge', agents: [idle] })] });
  onTestFinished(() => api.close());
  const [app] = api.fleets;
  const newToken = async () =>
    (await app.createMemberToken({ members: ['*'], ...LONG_LEASE })).token;
  return { api, app, newToken, url: api.origin, token: await newToken() };
}

async function prove({ home }, id: string) {
  await expect.poll(async () => (await command(home, 'proof', id)).code, PATIENT).toBe(0);
  return JSON.parse((await command(home, 'proof', id)).out);
}

const left = (app, name) => expect.poll(() => memberNamed(app, name), PATIENT).toBeUndefined();

test("the example of a signed member answer in the format's specification matches what the code signs", () => {
  const page = readFileSync(
    join(import.meta.dirname, '../../../../design/formats/member-statements.md'),
    'utf8',
  );
  const ask = {
    fleet: 'edge',
    id: 'g1',
    contract: 'app.intent.vote.v1',
    salt: 's1',
    calls: [{ call: 1, member: 'gate' }],
  };
  const signed = signedAnswer(
    newKey(Buffer.alloc(32, 1)),
    { ...ask, digest: hash('sha256', 's1{"text":"ship?"}') },
    'sí',
  );
  expect(page).toContain(
    `key        ${signed.key}\ntext       ${signed.text}\nsignature  ${signed.signature}\n`,
  );
});

test('members on one connection sign with one key, and a ledger proof shows that key and its later revocation', async () => {
  const { api, app, url, token, newToken } = await serve();
  const members = Array.from({ length: 200 }, (_, i) => `m${i}`);
  const key = join(newHome(), 'member.key');
  const { joined: all, errors } = await remote({
    url,
    token,
    key,
    members,
    ...voter,
    actions: [Switch],
    commit() {},
  });
  expect(statSync(key).mode & 0o777).toBe(0o600);
  expect(await memberNamed(app, 'm7')).toMatchObject({ key: all.publicKey });

  const [gathered, acted] = [
    await app.mesh.gather(Vote, {}),
    await app.mesh.act(Switch, { version: 1 }, SAFE),
  ];
  expect(gathered.answers.length).toBe(200);
  expect(acted.counts.committed).toBe(200);
  const proof = await prove(app, gathered.id);
  expect(JSON.parse(proof.reports[0].text).statements.length).toBeLessThan(5);
  expect(JSON.stringify(proof)).not.toContain('agrees');
  expect((await checkSender(proof, 'm7', '--answer', '"m7 agrees"')).sent).toMatchObject([
    { memberSignatures: [{ key: all.publicKey }] },
  ]);
  expect((await checkSender(await prove(app, acted.id), 'm7')).sent).toMatchObject([
    { data: 'committed', memberSignatures: [{ key: all.publicKey }] },
  ]);

  expect((await api.post('/fleets/edge/mesh/revoke', { targets: ['m7', 'nobody'] })).status).toBe(
    404,
  );
  expect(
    (await api.post('/fleets/edge/mesh/revoke', { targets: ['m7'] }, { as: 'viewer' })).status,
  ).toBe(403);
  expect(all.isConnected).toBe(true);
  const { revoked } = JSON.parse((await command(app.home, 'mesh', 'revoke', 'm7')).out);
  expect(revoked).toMatchObject([{ key: all.publicKey, members: members.toSorted() }]);
  expect(await memberNamed(app, 'm8')).toBeUndefined();
  await expect.poll(() => errors, PATIENT).toEqual(['key-revoked']);
  expect((await api.post('/fleets/edge/mesh/revoke', { targets: [all.publicKey] })).body).toEqual({
    revoked,
  });
  const [file, keys] = [join(newHome(), 'proof.json'), join(newHome(), 'keys')];
  writeFileSync(keys, proof.keys.join('\n'));
  writeFileSync(file, JSON.stringify(await prove(app, gathered.id)));
  expect(
    (await runCli(['proof', '--check', file, '--keys', keys, '--sender', 'm7'], true)).out,
  ).toContain(
    `it signed with its own key ${all.publicKey}\n  not proven: an unsigned note says that this key was revoked`,
  );

  const again = { url, members: ['m7'], ...voter };
  await expect(remote({ ...again, token: await newToken(), key })).rejects.toMatchObject({
    code: 'key-revoked',
  });
  await expect(remote({ ...again, token })).rejects.toMatchObject({ code: 'key-revoked' });
  await remote({ ...again, token: await newToken() });
  expect((await app.mesh.gather(Vote, {})).answers).toHaveLength(1);
});

test('a token alone cannot claim the name of a registered or connected member', async () => {
  const { app, url, token } = await serve();
  const key = join(newHome(), 'member.key');
  const owner = await remote({ url, token, key, members: ['gate'], ...voter });
  await expect(remote({ url, token, members: ['gate'], ...voter })).rejects.toMatchObject({
    code: 'key-mismatch',
  });
  const unsigned = await rawClient(url);
  await unsigned.admit(token);
  unsigned.send({ type: 'join', members: ['gate'] });
  expect(await unsigned.next('error')).toMatchObject({
    code: 'key-mismatch',
    message: expect.stringContaining('skein mesh revoke gate'),
  });
  expect(owner.joined.isConnected).toBe(true);
  expect(owner.errors).toEqual([]);
  await owner.joined.leave();
  await left(app, 'gate');
  await expect(joined(app, { members: ['gate'], ...voter })).rejects.toThrow('gate');
  expect((await remote({ url, token, key, members: ['gate'], ...voter })).joined.publicKey).toBe(
    owner.joined.publicKey,
  );

  await joined(app, { members: ['local'], ...voter });
  await expect(remote({ url, token, members: ['local'], ...voter })).rejects.toMatchObject({
    code: 'name-taken',
  });
  expect(await memberNamed(app, 'local')).not.toHaveProperty('key');

  const page = await remote({ url, token, members: ['page'], ...voter });
  const rival = await joinWithKey(app, newKey(), 'page');
  await rival.next('identified');
  expect(await rival.next('error')).toMatchObject({ code: 'key-in-use' });
  await page.joined.leave();
  const reloaded = await remote({ url, token, members: ['page'], ...voter });
  expect(reloaded.joined.publicKey).not.toBe(page.joined.publicKey);
});

test("a member's signing key is rotated without losing work, on request or automatically after 30 days", async () => {
  const { app, url, token } = await serve();
  const items = new Map();
  const key = {
    getItem: (name) => items.get(name),
    setItem: (name, value) => items.set(name, value),
  };
  const [asked, answer] = [Promise.withResolvers(), Promise.withResolvers()];
  const slow = { offers: [Vote], answer: () => (asked.resolve(), answer.promise) };
  const { joined: member, errors } = await remote({ url, token, key, members: ['gate'], ...slow });
  const [first, stale] = [member.publicKey, new Map(items)];
  const gathering = app.mesh.gather(Vote, {});
  await asked.promise;
  await member.rotateKey();
  answer.resolve('yes');
  expect(member.publicKey).not.toBe(first);
  expect((await gathering).answers.length).toBe(1);
  expect((await app.mesh.gather(Vote, {})).answers.length).toBe(1);
  expect(errors).toEqual([]);
  const second = (await memberNamed(app, 'gate')).key;
  expect(second).toBe(member.publicKey);
  await member.leave();

  const old = { getItem: (name) => stale.get(name), setItem() {} };
  await expect(remote({ url, token, key: old, members: ['gate'], ...voter })).rejects.toMatchObject(
    { code: 'key-mismatch' },
  );
  for (const [name, value] of items) {
    items.set(name, JSON.stringify({ ...JSON.parse(value), createdAt: Date.now() - 31 * DAY_MS }));
  }
  const aged = await remote({ url, token, key, members: ['gate'], ...voter });
  await expect.poll(async () => (await memberNamed(app, 'gate')).key, PATIENT).not.toBe(second);
  expect((await memberNamed(app, 'gate')).key).toBe(aged.joined.publicKey);
});

test("a member's offline key rotations are accepted when it rejoins, unless they are forged or start from a revoked key", async () => {
  const app = await open();
  const [first, second, third, thief] = [newKey(), newKey(), newKey(), newKey()];
  const rotation = (from, to) => from.sign({ type: 'rotation', next: to.key });
  await disconnect(app, await keyHolder(app, first, 'gate'), 'gate');
  const forged = await joinWithKey(app, thief, 'gate', {
    rotations: [{ ...rotation(thief, thief), key: first.key }],
  });
  expect(await forged.next('error')).toMatchObject({ code: 'bad-signature' });
  await keyHolder(app, third, 'gate', {
    rotations: [rotation(first, second), rotation(second, third)],
  });
  await app.mesh.revoke([third.key]);
  const escaping = await joinWithKey(app, thief, 'gate', { rotations: [rotation(third, thief)] });
  expect(await escaping.next('error')).toMatchObject({ code: 'key-revoked' });
});

test('a forged, replayed or unsigned answer does not count, and nobody is quarantined for it', async () => {
  const app = await open();
  const [key, other] = [newKey(), newKey()];
  const forgeries = [
    (ask) => signedAnswer(other, ask, 'yes'),
    (ask) => ({ ...signedAnswer(other, ask, 'yes'), key: key.key }),
    (ask) => ({ ...signedAnswer(key, ask, 'yes'), values: ['"no"'] }),
    (ask) => signedAnswer(key, ask, 'yes', { id: 'an earlier gather' }),
    (ask) => signedAnswer(key, ask, 'yes', { digest: 'another request' }),
    (ask) => signedAnswer(key, { ...ask, calls: [{ ...ask.calls[0], member: 'innocent' }] }, 'yes'),
    (ask) => ({ type: 'answer', call: ask.calls[0].call, value: 'yes' }),
  ];
  await joined(app, { members: ['innocent'], ...voter });
  for (const forge of forgeries) {
    const client = await keyHolder(app, key, 'gate');
    const gathering = app.mesh.gather(Vote, {}, { members: ['gate'] });
    client.send(forge(await client.next('ask')));
    expect(await client.next('error')).toMatchObject({ code: 'bad-signature' });
    expect(await gathering).toMatchObject({ reached: false, answers: [] });
  }
  await keyHolder(app, key, 'gate');
  expect((await app.mesh.members()).filter(({ state }) => state !== 'up')).toEqual([]);
});

test('a member that signs two different answers to one call is durably quarantined, with evidence', async () => {
  let app = await open();
  const key = newKey();
  const client = await keyHolder(app, key, 'gate', { temporary: true });
  const answer = async (...values) => {
    const gathering = app.mesh.gather(Vote, {});
    const ask = await client.next('ask');
    client.send(signedAnswer(key, ask, values[0]));
    const { id } = await gathering;
    client.send(signedAnswer(key, ask, values[1]));
    return id;
  };
  await answer('yes', 'yes');
  await answer('no', 'no');
  const id = await answer('yes', 'no');
  await expect
    .poll(() => memberNamed(app, 'gate'), PATIENT)
    .toMatchObject({ state: 'quarantined', reason: expect.stringContaining(id) });
  await app.close();
  expect(await checkSender(await prove(app, id), 'gate')).toMatchObject({
    contradictions: [{ agent: 'gate', id, key: key.key }],
  });

  app = await open([idle], app.home);
  await disconnect(app, await keyHolder(app, newKey(), 'gate', { temporary: true }), 'gate');
  const last = newKey();
  const returned = await keyHolder(app, last, 'gate');
  expect(await memberNamed(app, 'gate')).toMatchObject({ state: 'quarantined' });
  await disconnect(app, returned, 'gate');
  expect(JSON.parse((await command(app.home, 'heal', 'gate')).out).healed).toEqual(['gate']);
  await keyHolder(app, last, 'gate');
  expect(await memberNamed(app, 'gate')).toMatchObject({ state: 'up' });
});

test('three consecutive invalid answers quarantine a member, but errors do not', async () => {
  const app = await open();
  const client = await connectFleet({ home: app.home });
  let round = 0;
  const answers = {
    broken: () => 7,
    flaky: () => (round === 2 ? 'yes' : 7),
    dissenter: () => 'no',
    down: () => Promise.reject(new Error('down')),
  };
  await joined(app, {
    members: Object.keys(answers),
    offers: [Vote],
    answer: (_, { member }) => answers[member](),
  });
  const quarantined = async () =>
    (await app.mesh.members()).filter(({ state }) => state !== 'up').map(({ name }) => name);
  for (; round < 5; round++) {
    for (const member of Object.keys(answers).slice(round < 3 ? 0 : 1)) {
      await (round === 1 ? client : app).mesh.gather(Vote, {}, { members: [member] });
    }
  }
  expect(await quarantined()).toEqual(['broken']);
});

test("a member is not quarantined for answers that fail only because the caller's schema is outdated or transforms values", async () => {
  const app = await open([agent('own', { offers: [Vote] }, () => 'yes')]);
  const outdated = defineContract('vote', Type.Object({}), { result: Type.Number() });
  const transforming = defineContract('count', Type.Object({}), {
    result: z.string().overwrite((one) => `${one}!`),
  });
  await joined(app, { members: ['honest'], offers: [Vote, transforming], answer: () => 'yes' });
  for (const contract of [outdated, transforming]) {
    for (let round = 0; round < 4; round++) {
      expect((await app.mesh.gather(contract, {}, { members: ['honest'] })).failures).toHaveLength(
        1,
      );
    }
  }
  expect(await memberNamed(app, 'honest')).toMatchObject({ state: 'up' });
});

test("a member's signed reply that repeats one answer a hundred times is refused", async () => {
  const [app, key] = [await open(), newKey()];
  const client = await keyHolder(app, key, 'gate');
  const gathering = app.mesh.gather(Vote, {});
  const ask = await client.next('ask');
  const [answer] = JSON.parse(signedAnswer(key, ask, 'yes').text).answers;
  const answers = Array.from({ length: 100 }, () => answer);
  client.send({
    ...signedAnswer(key, ask, 'yes', { answers }),
    values: answers.map(() => '"yes"'),
  });
  expect(await client.next('error')).toMatchObject({
    code: 'bad-signature',
    message: expect.stringContaining('its limit is'),
  });
  expect((await gathering).answers).toEqual([]);
});

test("concurrent key rotations share one new key, and break a crashed process's lock", async () => {
  const [path, copy] = [join(newHome(), 'member.key'), join(newHome(), 'member.key')];
  const key = await SigningKey.open(path);
  writeFileSync(copy, readFileSync(path));
  const other = await (await SigningKey.open(copy)).rotate();
  const { rotating } = await openKeyStorage(path).withLock(async () => {
    const waiting = key.rotate();
    await Promise.race([waiting, new Promise((resolve) => setTimeout(resolve, 200))]);
    writeFileSync(path, readFileSync(copy));
    return { rotating: waiting };
  });
  const rotated = await rotating;
  expect(rotated.publicKey).toBe(other.publicKey);
  mkdirSync(`${path}.lock`);
  utimesSync(`${path}.lock`, 1, 1);
  expect((await rotated.rotate()).publicKey).not.toBe(other.publicKey);
  expect(existsSync(`${path}.lock`)).toBe(false);
});

test("a member with a signing key that reports a data conflict is quarantined in the key registry, without the conflict's text", async () => {
  const { app, url, token } = await serve();
  await remote({
    url,
    token,
    members: ['gate'],
    actions: [Switch],
    prepare: (_, ctx) => ctx.conflict('a secret'),
    commit() {},
  });
  await app.mesh.act(Switch, { version: 1 }, SAFE);
  const stored = readFileSync(
    join(partitionDirectory(app.home, 'edge', 0), 'member-keys.jsonl'),
    'utf8',
  );
  expect(stored).toContain('"quarantine":"DATA_CONTRADICTION');
  expect(stored).not.toContain('a secret');
  expect(await app.mesh.heal()).toEqual(['gate']);
  expect(await memberNamed(app, 'gate')).toMatchObject({ state: 'up' });
});

test("a node's report of a gather fails verification if a member's signed answer is altered or from another operation", () => {
  const key = newKey();
  const ask = {
    fleet: 'edge',
    id: 'g1',
    contract: Vote.type,
    salt: 's',
    digest: 'd',
    calls: [{ call: 1, member: 'gate' }],
  };
  const { text: json, signature } = signedAnswer(key, ask, 'yes');
  const report = {
    fleet: 'edge',
    id: 'g1',
    type: Vote.type,
    kind: 'answer',
    statements: [{ key: key.key, text: json, signature }],
  };
  expect([...memberSignatures(report, []).keys()]).toEqual(['gate']);
  expect(
    findContradictions({ ...report, contradicted: ['gate'] }, memberSignatures(report, [])),
  ).toEqual([]);
  expect(() => memberSignatures({ ...report, id: 'g2' }, [])).toThrow('another operation');
  const changed = { key: key.key, text: json.replace('gate', 'other'), signature };
  expect(() => memberSignatures({ ...report, statements: [changed] }, [])).toThrow(
    'was not made with the key',
  );
});

test('restoring a backup keeps a later key revocation, and a half-written last line of the key registry is dropped', async () => {
  let app = await open();
  const [{ home }, key, file] = [app, newKey(), join(newHome(), 'backup')];
  await keyHolder(app, key, 'gate');
  await keyHolder(app, newKey(), 'other');
  await app.close();
  expect(
    await backUp(home, { home, file, passphrase: null, version: '0', onStep() {} }),
  ).toMatchObject({
    ok: true,
    value: { left: [] },
  });
  appendFileSync(join(partitionDirectory(home, 'edge', 0), 'member-keys.jsonl'), '[["name/ga');
  app = await open([idle], home);
  await app.mesh.revoke(['gate']);
  await app.close();
  expect(
    await restore(home, { home, file, passphrase: null, replace: true, onStep() {} }),
  ).toMatchObject({ ok: true });
  app = await open([idle], home);
  expect(await (await joinWithKey(app, key, 'gate')).next('error')).toMatchObject({
    code: 'key-revoked',
  });
  const unsigned = lineClient(app);
  unsigned.send({ type: 'join', members: ['other'] });
  expect(await unsigned.next('error')).toMatchObject({ code: 'key-mismatch' });
});

test('on reopening, the member key registry adds ledger entries that a crash lost, and prunes only old temporary keys', async () => {
  const [home, entries] = [newHome(), []];
  const definition = { name: 'edge', retention: { maxAgeMs: 1 } };
  const register = (registry, name, isTemporary) =>
    registry.register({ key: newKey().key, earlier: [], isTemporary }, [name], Infinity, new Map());
  let registry = await KeyRegistry.open({
    definition,
    home,
    record: () => Promise.reject(new Error('the ledger is unavailable')),
  });
  await Promise.all([
    register(registry, 'stored', false),
    register(registry, 'page', true),
    register(registry, 'revoked', true),
  ]);
  await registry.revoke(['revoked']);
  await registry.close();
  const path = join(partitionDirectory(home, 'edge', 0), 'member-keys.jsonl');
  writeFileSync(path, readFileSync(path, 'utf8').replaceAll(/"since":\d+/g, '"since":1'));
  registry = await KeyRegistry.open({
    definition,
    home,
    record: async (entry) => void entries.push(`${entry.event} ${entry.members[0]}`),
  });
  await register(registry, 'new', true);
  await registry.close();
  expect(entries).toEqual([
    'registered stored',
    'registered page',
    'registered revoked',
    'revoked revoked',
    'registered new',
  ]);
  expect([...registry.state.names.keys()].toSorted()).toEqual(['new', 'revoked', 'stored']);
});

const Quote = defineContract('quote', Type.Object({ who: Type.String() }), {
  result: Type.Unknown(),
  user: 'who',
});

test("a message's proof includes an HTTP agent's signature until its user is erased, and an unsigned result is refused", async () => {
  let signer = await openResponseSigner(join(newHome(), 'quote.key'));
  const { publicKey } = signer;
  const server = createServer((request, response) => {
    void text(request).then(async (body) => {
      const { who } = JSON.parse(body);
      const headers = who === 'unsigned' ? {} : await signer.sign(request.headers, '{"usd": 5}');
      response.writeHead(200, headers).end(who === 'changed' ? '{"usd": 6}' : '{"usd": 5}');
    });
  }).listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => void server.close());
  const app = await open([
    agent(
      'quote',
      { offers: [Quote], breaker: false },
      http(`http://127.0.0.1:${server.address().port}`),
    ),
  ]);
  expect(await app.call(Quote, { who: 'unsigned' })).toEqual({ usd: 5 });
  const { id } = await app.send(Quote, { who: 'ann' });
  expect(await app.result(id)).toEqual({ usd: 5 });
  await expect(app.call(Quote, { who: 'unsigned' })).rejects.toThrow('it is not signed');
  await expect(app.call(Quote, { who: 'changed' })).rejects.toThrow('the hash of the result');
  signer = await openResponseSigner();
  await expect(app.call(Quote, { who: 'bob' })).rejects.toThrow('not the key of quote');
  await app.mesh.revoke(['quote']);
  expect(await app.call(Quote, { who: 'bob' })).toEqual({ usd: 5 });
  await app.close();

  const proof = await prove(app, id);
  const signaturesOf = async (answer) =>
    (await checkSender(proof, 'quote', '--answer', answer)).sent[0].memberSignatures;
  expect(await signaturesOf('{"usd": 5}')).toMatchObject([
    { key: publicKey, claimedRevokedAt: expect.any(Number) },
  ]);
  expect(await signaturesOf('{"usd":5}')).toEqual([]);
  expect((await command(app.home, 'forget', '--user', 'ann')).code).toBe(0);
  expect(JSON.parse((await command(app.home, 'proof', id)).out).reports ?? []).toEqual([]);
});

test('a worker process signs its results, and one signed with its old key is accepted if the key rotated during the call', async () => {
  const script = `
    import { hash } from 'node:crypto';
    import { createInterface } from 'node:readline';
    import { SigningKey } from ${JSON.stringify(join(import.meta.dirname, '../../../../src/features/fleet/keys/signing-key.ts'))};
    let key = await SigningKey.open(${JSON.stringify(join(newHome(), 'worker.key'))});
    let held;
    for await (const line of createInterface({ input: process.stdin })) {
      const { id, fleet, messageId, contract, salt, digest, agent, data } = JSON.parse(line);
      if (data === undefined) continue;
      if (data.who === 'rotate') key = await key.rotate();
      const json = JSON.stringify(key.publicKey);
      const answers = [[0, agent, hash('sha256', salt + json)]];
      const signed = await key.present({ type: 'answers', fleet, id: messageId, contract, salt, digest, answers });
      const done = JSON.stringify({ type: 'done', id, signed, json: data.who === 'changed' ? '1' : json });
      if (data.who === 'hold') held = done;
      console.log(data.who === 'hold' ? JSON.stringify({ type: 'status', id, request: 1, value: 'held', run: null, alone: true }) : done);
      if (data.who === 'release') console.log(held);
    }`;
  const app = await open([
    agent(
      'quote',
      { offers: [Quote] },
      worker([process.execPath, '--input-type=module', '-e', script]),
    ),
  ]);
  const first = await app.call(Quote, { who: 'ann' });
  const { id } = await app.send(Quote, { who: 'hold' });
  await expect.poll(async () => JSON.stringify(await app.describe(id)), PATIENT).toContain('held');
  expect(await app.call(Quote, { who: 'rotate' })).not.toBe(first);
  await app.call(Quote, { who: 'release' });
  expect(await app.result(id)).toBe(first);
  await expect(app.call(Quote, { who: 'changed' })).rejects.toThrow('was refused');
  await app.close();
  expect(
    (await checkSender(await prove(app, id), 'quote', '--answer', JSON.stringify(first))).sent,
  ).toMatchObject([{ memberSignatures: [{ key: first }] }]);
});

test("answers are validated against a caller's schema only for members that declared it", async () => {
  const api = await startApi({ fleets: [fleet({ name: 'edge', agents: [idle] })] });
  onTestFinished(() => api.close());
  const [app] = api.fleets;
  const { token } = await app.createMemberToken({ members: ['*'], ...LONG_LEASE });
  const withResult = (result) => defineContract('vote', Type.Object({}), { result });
  const [current, outdated] = [withResult(z.string()), withResult(z.number())];
  const refined = withResult(z.string().refine((one) => one === 'no'));
  const answer = (_, { member }) => (member === 'broken' ? 7 : 'yes');
  await remote({
    url: api.origin,
    token,
    members: ['honest', 'broken'],
    offers: [current],
    answer,
  });
  await remote({ url: api.origin, token, members: ['untyped'], offers: [current.type], answer });
  await joined(app, { members: ['local'], offers: [current], answer });
  const quarantined = async () =>
    (await app.mesh.members()).filter(({ state }) => state !== 'up').map(({ name }) => name);
  const gather = (contract, members) => app.mesh.gather(contract, {}, { members });

  for (const contract of [outdated, refined]) {
    for (let round = 0; round < 3; round++) {
      for (const member of ['honest', 'untyped', 'local']) {
        expect((await gather(contract, [member])).failures).toHaveLength(1);
      }
    }
  }
  expect(await quarantined()).toEqual([]);
  // An answer that only the outdated schema accepts does not end the series.
  for (const contract of [current, outdated, current, current]) await gather(contract, ['broken']);
  expect(await quarantined()).toEqual(['broken']);
});

test('the member key registry limits how many names one token registers, and forgets the oldest rotated keys', () => {
  const state = new KeyState(2);
  const change = new KeyChange(state, 5);
  const keyOf = (key, ...earlier) => ({ key, earlier, isTemporary: true });
  const register = (key, names, issuedAt, replaceable = []) =>
    change.register(keyOf(key), names, issuedAt, new Map(replaceable));
  register('a', ['one', 'two'], 1);
  expect(() => register('b', ['three'], 1)).toThrow(
    /keys for 2 names, and this one has registered 2: .* create another token/,
  );
  expect(state.names.has('three')).toBe(false);
  register('b', ['one'], 2, [['one', 'a']]);
  expect(() => register('c', ['three'], 1)).toThrow(
    expect.objectContaining({ code: 'overloaded' }),
  );
  register('c', ['three', 'four'], 2);
  register('local', ['five', 'six', 'seven'], Infinity);

  change.revoke(['b']);
  for (const [key, earlier] of ['dc', 'ed', 'fe']) {
    expect(change.rotate(keyOf(key, earlier))).toBeNull();
  }
  expect([...state.ended.keys()]).toEqual(['b', 'd', 'e']);
  expect(state.namesOf('f')).toEqual(['three', 'four']);
  change.undo();
  expect(register('a', ['eight', 'nine'], 1).size).toBe(0);
});

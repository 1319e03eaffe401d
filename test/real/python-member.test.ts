/** The Python package as a remote member of a real fleet, and as a worker that signs. */
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { mkdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { createInterface } from 'node:readline';
import { describe, expect, it, onTestFinished } from 'vitest';
import { agent, Ask, defineContract, fleet, Type, worker } from '../../src/entry/index.ts';
import { openAccess } from '../../src/surfaces/http/index.ts';
import { hasOpenssl, issue } from '../cluster/security/certificates.ts';
import { checkSender } from '../features/fleet/mesh/member-proofs.ts';
import { command, idle, outcomes, PATIENT, SAFE } from '../features/fleet/mesh/meshes.ts';
import {
  duplicates,
  LONG_LEASE,
  remote,
  startLink,
} from '../features/fleet/mesh/remote-members.ts';
import { newHome } from '../features/fleet/running-fleets.ts';
import { PYTHON_ENV, PYTHON_MEMBER, pythonWithExtras as python } from '../fixtures/python.ts';
import { blockOf, blocksOf } from '../manual/examples.ts';
import { eventually } from '../support/poll.ts';
import { startApi } from '../surfaces/http/fixture.ts';

const Switch = defineContract('edge.intent.switch.v1', Type.Object({ version: Type.Integer() }));
const Loose = defineContract(Switch.type, Type.Unknown());
const NUMBERS = { '\uFFFF': [1, 0, 1e-7, 1.5e-6, 1e16, 1e21, 2.5e300, 1e20], '😀': ['é\n'] };

async function start({ agents = [idle], ...options } = {}) {
  const api = await startApi({
    fleets: [fleet({ name: 'edge', agents, budget: { usd: 1 } })],
    ...options,
  });
  onTestFinished(() => api.close());
  const [app] = api.fleets;
  const newToken = async (scope = {}) =>
    (await app.createMemberToken({ members: ['*'], ...LONG_LEASE, ...scope })).token;
  return { app, url: api.origin, token: await newToken(), newToken };
}

function run(args, options = {}) {
  const child = spawn(python, args, {
    env: PYTHON_ENV,
    stdio: ['pipe', 'pipe', 'inherit'],
    ...options,
  });
  onTestFinished(() => void child.kill('SIGKILL'));
  const lines = [];
  createInterface({ input: child.stdout }).on('line', (line) => lines.push(line));
  return { child, lines, ended: once(child, 'close') };
}

function member(options, flags = []) {
  const all = {
    members: ['a'],
    actions: [Switch.type],
    offers: [Ask.type],
    key: join(newHome(), 'a.key'),
    ...options,
  };
  const { child, lines, ended } = run([...flags, PYTHON_MEMBER, JSON.stringify(all)]);
  const events = (name) =>
    lines.map((line) => JSON.parse(line)).filter(({ event }) => event === name);
  const seen = (name, count = 1) =>
    eventually(
      () => (expect(events(name).length).toBeGreaterThanOrEqual(count), events(name).at(-1)),
      PATIENT,
    );
  const tell = (order) => (child.stdin.write(`${order}\n`), seen(order, events(order).length + 1));
  return { child, events, seen, tell, ended };
}

async function joinedMember(options) {
  const one = member(options);
  return { ...one, key: (await one.seen('joined')).key };
}

async function signatures({ home }, id, sender, ...flags) {
  await expect.poll(async () => (await command(home, 'proof', id)).code, PATIENT).toBe(0);
  return (await checkSender(JSON.parse((await command(home, 'proof', id)).out), sender, ...flags))
    .sent[0].memberSignatures;
}

function makeDue(file) {
  writeFileSync(file, JSON.stringify({ ...JSON.parse(readFileSync(file, 'utf8')), createdAt: 0 }));
}

describe.skipIf(python === undefined)(
  'with websockets and cryptography, Python',
  { timeout: 180_000 },
  () => {
    describe.each([
      ['Member', false],
      ['AsyncMember', true],
    ])('%s', (_name, async) => {
      it('commits mesh actions, answers gathers, signs results, and reports costs and failures without disconnecting', async () => {
        const { app, url, token } = await start();
        const one = await joinedMember({
          url,
          token,
          async,
          members: ['a', 'b'],
          labels: { zone: 'eu' },
        });
        const acted = await app.mesh.act(
          Loose,
          { version: 1, usd: 0.25, ...NUMBERS },
          { ...SAFE, labels: { zone: 'eu' } },
        );
        expect(outcomes(acted)).toEqual({ a: 'committed', b: 'committed' });
        expect((await one.seen('commit', 2)).prepared).toBe(1);
        expect((await app.status()).budget.total.usd).toBe(0.5);
        const asked = await app.mesh.ask('numbers');
        expect(asked.groups).toEqual([{ value: NUMBERS, members: ['a', 'b'] }]);
        expect(await signatures(app, acted.id, 'b')).toMatchObject([{ key: one.key }]);
        expect(
          await signatures(app, asked.id, 'b', '--answer', JSON.stringify(NUMBERS)),
        ).toMatchObject([{ key: one.key }]);

        for (const [text, why] of Object.entries({
          nan: 'float',
          rounded: 'rounded',
          set: 'set',
          huge: '16 MiB',
        })) {
          const { failures } = await app.mesh.ask(text, { members: ['a'] });
          expect(failures).toMatchObject([
            { error: expect.stringMatching(`cannot be sent as JSON.*${why}`) },
          ]);
          await app.mesh.heal();
        }
        const { members } = await app.mesh.act(
          Loose,
          { version: 2, exit: 'a', conflict: 'b' },
          { ...SAFE, quorum: 0.5 },
        );
        expect(members).toMatchObject([
          { outcome: 'failed', reason: expect.stringContaining('SystemExit: no disk') },
          { outcome: 'failed', conflict: 'DATA_CONTRADICTION' },
        ]);
        expect(
          (await app.mesh.act(Loose, { version: 3, usd: 0.75 }, { ...SAFE, members: ['a'] }))
            .decision,
        ).toBe('abort');
        expect((await one.seen('abort')).prepared).toBe(3);

        one.child.stdin.write('leave\n');
        expect(await one.ended).toEqual([0, null]);
        expect(one.events('left').length).toBe(1);
        expect(one.events('error')).toEqual([]);
        await eventually(
          async () => expect(await app.mesh.members()).toMatchObject([{ name: 'idle' }]),
          PATIENT,
        );
      });

      it('aborts a decided mesh action and cancels its answer to a gather when it is halted', async () => {
        const { app, url, token } = await start();
        const one = await joinedMember({ url, token, async });
        const acting = app.mesh.act(Switch, { version: 1 }, { marginMs: 60_000 });
        await one.seen('prepare');
        await one.tell('decided');
        const asking = app.mesh.ask('hang');
        await one.seen('answer');
        expect((await command(app.home, 'halt', 'agent:edge/a')).code).toBe(0);
        expect(outcomes(await acting)).toEqual({ a: 'aborted' });
        expect((await asking).answered).toBe(0);
        await Promise.all([one.seen('abort'), one.seen('cancelled')]);
        expect(one.events('commit')).toEqual([]);
      });
    });

    it('aborts a decided mesh action when its lease ends, fails over to the next URL, and reports its spending once', async () => {
      const { app, url, newToken } = await start();
      const link = await startLink(url);
      const one = await joinedMember({
        url: [link.url, url],
        token: await newToken({ leaseMs: 6000 }),
      });
      void app.mesh.act(Switch, { version: 1 }, { marginMs: 60_000 }).catch(() => {});
      await one.seen('prepare');
      await one.tell('decided');
      link.silence();
      await one.tell('spend');
      await one.seen('abort');
      expect((await one.seen('error')).code).toBe('lease-ended');
      await eventually(
        async () => expect((await one.tell('status')).connected).toBe(true),
        PATIENT,
      );
      await eventually(
        async () => expect((await app.status()).budget.total.usd).toBe(0.5),
        PATIENT,
      );
      expect(outcomes(await app.mesh.act(Switch, { version: 2 }, SAFE))).toEqual({
        a: 'committed',
      });
      await one.seen('commit');
      expect(one.events('commit')).toMatchObject([{ prepared: 2 }]);
    });

    it('commits a decided mesh action while disconnected, and refuses to repeat it for a fleet that has no record of it', async () => {
      const [first, second] = [await start(), await start()];
      const link = await startLink(first.url);
      const tokens = JSON.stringify([first.token, second.token]);
      const options = {
        url: [link.url, second.url],
        members: ['a'],
        key: join(newHome(), 'a.key'),
        actions: [Switch.type],
      };
      const program = `import itertools, json, time, skein
tokens = itertools.cycle(${tokens})
def prepare(payload, ctx):
    contexts.append(ctx)
contexts = []
with skein.Member(**${JSON.stringify(options)}, token=lambda: next(tokens), prepare=prepare, commit=lambda *_: print("commit"), on_error=id) as member:
    print("joined")
    while not contexts or contexts[0].at is None:
        time.sleep(0.01)
    print("decided")
    member.wait()`;
      const { lines } = run(['-u', '-c', program]);
      await eventually(() => expect(lines).toEqual(['joined']), PATIENT);
      void first.app.mesh
        .act(Switch, { version: 1 }, { marginMs: 5000, idempotencyKey: 'k' })
        .catch(() => {});
      await eventually(() => expect(lines).toContain('decided'), PATIENT);
      link.cutClients();
      await eventually(
        async () => expect(await second.app.mesh.members()).toHaveLength(2),
        PATIENT,
      );
      const { members } = await second.app.mesh.act(
        Switch,
        { version: 1 },
        { marginMs: 5000, idempotencyKey: 'k' },
      );
      expect(members).toMatchObject([
        { outcome: 'failed', reason: expect.stringContaining('already committed k') },
      ]);
      await eventually(() => expect(lines).toEqual(['joined', 'decided', 'commit']), PATIENT);
    });

    it('repeats no mesh action after a restart, shares its commit log with skein/member, and aborts if it is unwritable', async () => {
      const key = join(newHome(), 'a.key');
      const act = async ({ app }, idempotencyKey) =>
        outcomes(await app.mesh.act(Switch, { version: 1 }, { ...SAFE, idempotencyKey })).a;
      const [first, second, third] = [await start(), await start(), await start()];
      writeFileSync(`${key}.commits`, `${'0'.repeat(16)} ${'0'.repeat(16)}\n`.repeat(9_999));
      const killed = await joinedMember({ url: first.url, token: first.token, key });
      expect(await act(first, 'é')).toBe('committed');
      expect(await act(first, 'two')).toBe('committed');
      expect(statSync(`${key}.commits`).size).toBe(34);
      killed.child.kill('SIGKILL');
      await remote({
        url: second.url,
        token: second.token,
        key,
        members: ['a'],
        actions: [Switch],
        commit() {},
      });
      expect(await act(second, 'é')).toBe('failed');
      const restarted = await joinedMember({ url: third.url, token: third.token, key });
      expect(await act(third, 'é')).toBe('failed');
      expect(await act(third, 'three')).toBe('committed');
      rmSync(`${key}.commits`);
      mkdirSync(`${key}.commits`);
      expect(await act(third, 'four')).toBe('failed');
      await restarted.seen('abort');
      expect(restarted.events('commit').map(({ id }) => id)).toEqual(['three']);
    });

    it('keeps its key in a private file that skein/member can read, rotates it, and stops when it is revoked', async () => {
      const { app, url, token } = await start();
      const key = join(newHome(), 'keys/a.key');
      const registered = async () =>
        (await app.mesh.members()).find(({ name }) => name === 'a')?.key;
      const first = await joinedMember({ url, token, key });
      expect(statSync(key).mode & 0o777).toBe(0o600);
      expect(statSync(dirname(key)).mode & 0o777).toBe(0o700);
      const rotated = (await first.tell('rotate')).key;
      expect(rotated === first.key).toBe(false);
      expect(await registered()).toEqual(rotated);
      expect((await app.mesh.ask('hi')).answered).toBe(1);
      first.child.kill();
      expect(await member({ url, token }).seen('raised')).toMatchObject({ code: 'key-mismatch' });

      const { joined } = await remote({ url, token, key, members: ['a'] });
      expect(joined.publicKey).toBe(rotated);
      await joined.leave();
      makeDue(key);
      const second = await joinedMember({ url, token, key });
      await eventually(
        async () => expect([rotated, undefined]).not.toContain(await registered()),
        PATIENT,
      );
      expect(await registered()).toBe(JSON.parse(readFileSync(key, 'utf8')).publicKey);
      await app.mesh.revoke(['a']);
      expect((await second.seen('raised')).code).toBe('key-revoked');
    });

    it('waits while another client is connected with its member key, and then rejoins', async () => {
      const { app, url, newToken } = await start();
      const options = {
        url,
        token: await newToken({ leaseMs: 10_000 }),
        key: join(newHome(), 'a.key'),
        members: ['a'],
      };
      await joinedMember(options);
      const { joined, errors } = await remote(options);
      await expect.poll(() => duplicates(app), PATIENT).toEqual(['a']);
      expect(errors).toEqual([]);
      await joined.leave();
      await eventually(async () => expect((await app.mesh.ask('hi')).answered).toBe(1), PATIENT);
    });

    it('reports the cause whenever the fleet refuses it as a member', async () => {
      const { url, token, newToken } = await start();
      const damaged = join(newHome(), 'damaged.key');
      writeFileSync(damaged, '{"privateKey":"secret');
      for (const [options, code, message, flags] of [
        [{ token: 'wrong' }, 'unauthenticated', 'not a member token'],
        [{ token: await newToken({ members: ['b'] }), async: true }, 'forbidden', 'the name a'],
        [{ members: ['idle'] }, 'name-taken', 'idle'],
        [{ members: 'a' }, 'TypeError', 'members must be a list'],
        [{ url: `${url}/elsewhere`, timeout_ms: 300 }, 'not-running', 'within 300 ms'],
        [{ url: url.replace('//', '//ann:pw@') }, 'ValueError', 'without a login'],
        [{ key: damaged }, 'invalid-data', 'damaged.key is damaged'],
        [{ key: null }, 'ValueError', 'actions require key'],
        // Without site-packages, the package still loads.
        [{}, 'ImportError', 'run pip install websockets cryptography', ['-S']],
      ]) {
        expect(
          await member({ url, token, ...(options as object) }, flags).seen('raised'),
        ).toMatchObject({
          code,
          message: expect.stringContaining(message),
        });
      }
      // The constructor does not connect.
      const plain = 'import skein; skein.Member("http://fleet.invalid", token="t", members=["a"])';
      expect(
        spawnSync(python, ['-c', plain], { env: PYTHON_ENV, encoding: 'utf8' }).stderr,
      ).toContain('token unencrypted');
    });

    it.skipIf(!hasOpenssl)(
      'verifies the TLS certificate, and never commits before the target time although its clock is hours off and jumps',
      async () => {
        const home = newHome();
        const { tlsCa: ca, tlsCert: httpsCert, tlsKey: httpsKey } = issue(home, ['server']);
        const settings = {
          home,
          env: {},
          host: '127.0.0.1',
          file: null,
          publicUrl: 'https://localhost',
        };
        const { app, url, token } = await start({
          access: await openAccess({ ...settings, httpsCert, httpsKey }),
        });
        expect((await member({ url, token, timeout_ms: 4000 }).seen('raised')).message).toContain(
          'CERTIFICATE_VERIFY_FAILED',
        );
        const one = await joinedMember({ url, token, ca, clock_error_s: -5 * 3600 });
        const acting = app.mesh.act(Switch, { version: 1 }, { marginMs: 3000 });
        await one.seen('prepare');
        await one.tell('jump');
        const { at, members } = await acting;
        expect(members).toMatchObject([{ outcome: 'committed' }]);
        // The mesh's clock may differ from the wall clock by two milliseconds.
        expect((await one.seen('commit')).time).toBeGreaterThanOrEqual(
          at - members[0].clockBoundMs - 4,
        );
      },
    );

    it("runs the manual's example of a mesh member", async () => {
      const { app, url, token } = await start();
      const { text } = blockOf(blocksOf('docs/reference/http-api.md'), { file: 'sensor.py' });
      const { lines } = run(['-u', '-c', text], {
        cwd: newHome(),
        env: { ...PYTHON_ENV, FLEET_URL: url, MEMBER_TOKEN: token },
      });
      await eventually(() => expect(lines).toEqual(['joined']), PATIENT);
      await app.mesh.act(Switch, { version: 7 }, SAFE);
      await eventually(
        () => expect(lines).toEqual(['joined', 'sensor-7 switched to version 7']),
        PATIENT,
      );
      expect((await app.mesh.ask('temperature?')).groups).toEqual([
        { value: 21.5, members: ['sensor-7'] },
      ]);
    });

    it.each(['def', 'async def'])(
      "signs the results of a worker's %s handler, and rotates a key that is due",
      async (def) => {
        const key = join(newHome(), 'quote.key');
        const Quote = defineContract('quote', Type.Object({ usd: Type.Number() }), {
          result: Type.Unknown(),
        });
        const program = `import sys
sys.path.insert(0, ${JSON.stringify(PYTHON_ENV.PYTHONPATH)})
from skein import serve
${def} quote(data, ctx):
    return {"usd": float(data["usd"]), "in": "€"} if data["usd"] else {1}
serve(quote, key=${JSON.stringify(key)})`;
        const { app } = await start({
          agents: [agent('quote', { offers: [Quote] }, worker([python, '-B', '-c', program]))],
        });
        const storedKey = () => JSON.parse(readFileSync(key, 'utf8')).publicKey;
        expect(await app.call(Quote, { usd: 5 }, { id: 'first' })).toEqual({ usd: 5, in: '€' });
        const first = storedKey();
        makeDue(key);
        await app.call(Quote, { usd: 6 }); // reads the file again
        await app.call(Quote, { usd: 7 }, { id: 'last' });
        await expect(app.call(Quote, { usd: 0 })).rejects.toThrow('is not JSON');
        await app.close(); // which signs the ledger
        expect(storedKey()).not.toBe(first);
        expect(
          await signatures(app, 'first', 'quote', '--answer', '{"in":"€","usd":5}'),
        ).toMatchObject([{ key: first }]);
        expect(await signatures(app, 'last', 'quote')).toMatchObject([{ key: storedKey() }]);
      },
    );
  },
);

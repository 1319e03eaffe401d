/**
 * Hosts of one home in one process: how they find each other, who is heard, and what becomes of one
 * that is not any more.
 */
import { join } from 'node:path';
import { setTimeout as after } from 'node:timers/promises';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import {
  allHosts,
  type HostOptions,
  openHost,
  type OpenHost,
} from '../../../src/platform/open-host.ts';
import type {
  Context,
  Effects,
  Actor,
  ActorInput,
  StoredRecord,
} from '../../../src/core/ports/index.ts';
import {
  ContractRegistry,
  makeEnvelope,
  revokeKey,
  SeedSigner,
  succeedKey,
} from '../../../src/core/protocol/index.ts';
import { HaltRegister, MachineBus, openKeys } from '../../../src/runtime/embedded/index.ts';
import { until } from '../../support/poll.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { crypto, Give, newId, Note, REALM, Risk, Say, Stop } from './terms.ts';

const POLLING = { interval: 2 };
const AGENT = `agent:${REALM}/mind`;
let home = '';
let opened: OpenHost[] = [];
let heard: string[] = [];

beforeEach(() => {
  home = temporaryDirectory('members');
  [opened, heard] = [[], []];
});

afterEach(async () => {
  for (const host of opened) await host.close();
});

/** Passes notes on as it is told, keeps those that it gets, and hears what is said to all. */
class Notes implements Actor {
  readonly name = 'notes';
  readonly recordVersion = 1;
  readonly contracts = [Give, Note, Say];
  readonly #of: string;
  readonly #kept = new Set<string>();

  constructor(of: string) {
    this.#of = of;
  }

  load(records: Iterable<StoredRecord>): void {
    for (const { key } of records) this.#kept.add(key);
  }

  handle(input: ActorInput, _: Context, out: Effects): void {
    if (input.kind !== 'message') return;
    const { type, data, source } = input.envelope;
    if (type === Say.type) {
      return void heard.push(
        `${this.#of} ${source.slice(0, 5)} ${(data as { text: string }).text}`,
      );
    }
    if (type === Note.type) {
      const { n } = data as { n: number };
      this.#kept.add(String(n));
      return out.put('note', String(n), { n, text: `note ${n % 10}` });
    }
    const { from, count, to } = data as { from: number; count: number; to: string };
    for (let n = from; n < from + count; n++) {
      out.send({ contract: Note, data: { n }, audience: to, subject: 'note' });
    }
  }

  query(): number {
    return this.#kept.size;
  }
}

async function startHost(name: string, more: Partial<HostOptions> = {}): Promise<OpenHost> {
  const host = await openHost({
    realm: REALM,
    name,
    home,
    rooms: [() => new Notes(name)],
    ...more,
  });
  opened.push(host);
  return host;
}

const noteCount = (host: OpenHost): Promise<unknown> => host.ask('notes', null);

describe('hosts that share a state directory', () => {
  it('discover each other, survive the hub leaving, and answer queries for committed records', async () => {
    const [a, b, c] = [await startHost('a'), await startHost('b'), await startHost('c')];
    await b.say(Give, { from: 0, count: 50, to: c.address });
    await until(async () => (await noteCount(c)) === 50, POLLING);
    await opened.shift()!.close();
    await c.say(Give, { from: 0, count: 50, to: b.address });
    await until(async () => (await noteCount(b)) === 50, POLLING);
    const found = await c.find({ room: 'notes', table: 'note', text: 'note 7', limit: 10 });
    expect(found.records.map(({ key }) => key)).toEqual(['17', '27', '37', '47', '7']);
    expect(a.address).not.toBe(b.address);
  });

  it("accept an agent's messages only through the host that it has authorized", async () => {
    const [a, b, c] = [await startHost('a'), await startHost('b'), await startHost('c')];
    const sendText = (by: OpenHost, text: string): void => {
      const spoken = {
        id: newId(),
        source: AGENT,
        time: Date.now(),
        subject: '',
        audience: allHosts(REALM),
      };
      by.bus.send(makeEnvelope(Say, { n: 1, text }, spoken));
    };
    await b.member!.speakFor(AGENT);
    sendText(c, 'false');
    sendText(b, 'true');
    await until(() => heard.length >= 3, POLLING);
    expect(heard.toSorted()).toEqual(['a agent true', 'b agent true', 'c agent true']);
    expect(a.member!.members.ring.list().map(({ member }) => member)).toContain(AGENT);
    await c.member!.speakFor(AGENT); // it moved: another host, another key
    sendText(c, 'moved');
    await until(() => heard.length >= 6, POLLING);
    expect(heard.slice(3).toSorted()).toEqual(['a agent moved', 'b agent moved', 'c agent moved']);
  });

  it.each(['b', 'a'])(
    'reject messages from %s once its key is revoked, and keep communicating with each other',
    async (out) => {
      const [a, b, c] = [await startHost('a'), await startHost('b'), await startHost('c')];
      const revoked = out === 'a' ? a : b;
      const other = out === 'a' ? b : a;
      await revoked.say(Give, { from: 0, count: 1, to: c.address });
      await until(async () => (await noteCount(c)) === 1, POLLING);
      await c.member!.members.revoke(revoked.address);
      await after(100); // twice as long as any host takes to read on
      await revoked.say(Give, { from: 100, count: 5, to: c.address });
      await other.say(Give, { from: 1, count: 20, to: c.address });
      await until(async () => ((await noteCount(c)) as number) >= 21, POLLING);
      expect(await noteCount(c)).toBe(21);
    },
  );

  it("reject a revoked agent's messages, even through the hub, until it is readmitted", async () => {
    const [hub, b] = [await startHost('a'), await startHost('b')];
    const sendText = (source: string, text: string): void =>
      hub.bus.send(
        makeEnvelope(
          Say,
          { n: 1, text },
          { id: newId(), source, time: Date.now(), subject: '', audience: allHosts(REALM) },
        ),
      );
    await hub.member!.speakFor(AGENT);
    await b.member!.members.revoke(AGENT);
    await hub.member!.members.refresh();
    const revokedBy = Date.now() + 2; // clocks of hosts are rounded, each by itself
    await until(() => Date.now() > revokedBy, POLLING);
    sendText(AGENT, 'revoked');
    sendText(hub.address, 'last');
    await until(() => heard.filter((one) => one.endsWith('last')).length === 2, POLLING);
    expect(heard).toHaveLength(2);
    await hub.member!.speakFor(AGENT);
    await b.member!.members.refresh();
    sendText(AGENT, 'back');
    await until(() => heard.length === 4, POLLING);
  });

  it('revoke all keys of a member, including a concurrent successor and one scheduled for revocation', async () => {
    const [a, b] = [(await startHost('a')).member!.members, (await startHost('b')).member!.members];
    const [first, next] = [
      new SeedSigner(new Uint8Array(32).fill(1), crypto),
      new SeedSigner(new Uint8Array(32).fill(2), crypto),
    ];
    const later = Date.now() + 86_400_000;
    await b.admit(AGENT, first);
    expect(await b.append(revokeKey({ member: AGENT, from: later, about: first.id }, first))).toBe(
      null,
    );
    await a.refresh();
    const handed = b.append(succeedKey({ member: AGENT, from: 0, until: later, key: next }, first));
    await a.revoke(AGENT);
    expect(await handed).toBe(null);
    await a.refresh();
    expect([first, next].map(({ id }) => a.ring.keyAt(id, later - 1)?.state)).toEqual([
      'revoked',
      'revoked',
    ]);
  });

  it('halt automatically when one of them sends a risky message that bypassed the policy gate', async () => {
    const desk: Actor = {
      name: 'desk',
      recordVersion: 1,
      contracts: [Risk],
      load() {},
      handle() {},
      query: () => null,
    };
    const [a, b] = [
      await startHost('a', { rooms: [() => desk] }),
      await startHost('b', { contracts: [Risk] }),
    ];
    const spoken = {
      id: newId(),
      source: b.address,
      time: Date.now(),
      subject: '',
      audience: a.address,
    };
    b.bus.send(makeEnvelope(Risk, { n: 1 }, spoken));
    const halts = new HaltRegister({ path: join(home, 'halt.db') });
    await until(() => halts.read().inForce(null).length > 0, POLLING);
    const scope = a.address.replace(`host:${REALM}/`, 'host/');
    expect(halts.read().inForce(null)).toMatchObject([
      { level: 'HALTED', order: { scope, by: `rule gate-bypass on ${scope}` } },
    ]);
    halts.close();
  });

  it('halt automatically when a member impersonates another sender, although the bus refused the message', async () => {
    const a = await startHost('a', { contracts: [Stop] });
    const halts = new HaltRegister({ path: join(home, 'halt.db') });
    const { ring } = a.member!.members;
    const [host, contracts] = ['eeeeeeeeeeee', new ContractRegistry()];
    const keys = openKeys({
      directory: join(home, 'rogue'),
      host: `host:${REALM}/${host}`,
      ring,
      crypto,
    });
    for (const name of [keys.host, AGENT]) {
      await a.member!.members.admit(name, keys.signer(name, Date.now()));
    }
    contracts.add(Stop);
    const signer = (_: string, at: number) => keys.signer(keys.host, at);
    const identity = { realm: REALM, host, incarnation: 1, crypto, ring, contracts, signer };
    const rogue = await MachineBus.open({
      register: a.register!,
      now: Date.now,
      identity,
      onUndelivered: () => {},
    });
    const spoken = {
      id: newId(),
      source: AGENT,
      time: Date.now(),
      subject: '',
      audience: a.address,
    };
    rogue.send(makeEnvelope(Stop, { why: 'test' }, spoken));
    await until(() => halts.read().inForce(null).length > 0, POLLING);
    expect(halts.read().inForce(null)).toMatchObject([
      {
        level: 'HALTED',
        order: {
          scope: a.address.replace(`host:${REALM}/`, 'host/'),
          by: expect.stringContaining('bad-signature'),
        },
      },
    ]);
    await rogue.close();
    keys.close();
    halts.close();
  });
});

/**
 * Hosts of two homes in one process, over a real server: who is let in, who is heard, and what
 * everybody else can see of it.
 */
import { copyFileSync, mkdirSync } from 'node:fs';
import { join } from 'node:path';
import type { Msg } from '@nats-io/transport-node';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import {
  allHosts,
  type HostOptions,
  openHost,
  type OpenHost,
} from '../../../src/platform/open-host.ts';
import type { Context, Effects, Actor, ActorInput } from '../../../src/core/ports/index.ts';
import { makeEnvelope } from '../../../src/core/protocol/index.ts';
import { NatsClient } from '../../../src/runtime/nats/index.ts';
import { until } from '../../support/poll.ts';
import { temporaryDirectory } from '../../support/temporary.ts';
import { newId, REALM, Say } from '../bus/terms.ts';
import { hasNats, NatsServer, TOKEN } from './server.ts';

const POLLING = { interval: 5 };
const AGENT = `agent:${REALM}/mind`;

describe.skipIf(!hasNats)('hosts connected through NATS (needs nats-server)', () => {
  let server: NatsServer;
  let directory = '';
  let opened: OpenHost[] = [];
  let heard: string[] = [];

  beforeEach(async () => {
    server = await NatsServer.start();
    directory = temporaryDirectory('machines');
    [opened, heard] = [[], []];
  });
  afterEach(async () => {
    for (const host of opened) await host.close();
    await server.stop();
  });

  const notes = (of: string): Actor => ({
    name: 'notes',
    recordVersion: 1,
    contracts: [Say],
    load() {},
    handle(input: ActorInput, _: Context, out: Effects) {
      if (input.kind !== 'message') return;
      const { n, text } = input.envelope.data as { n: number; text: string };
      heard.push(`${of} ${text}`);
      out.put('note', String(n), text);
    },
    query: () => null,
  });

  const startHost = async (name: string, more: Partial<HostOptions> = {}): Promise<OpenHost> => {
    const home = join(directory, name);
    mkdirSync(home);
    if (opened.length > 0) {
      copyFileSync(join(directory, 'a', 'realm.seed'), join(home, 'realm.seed'));
    }
    const host = await openHost({
      realm: REALM,
      name,
      home,
      nats: server.url,
      rooms: [() => notes(name)],
      ...more,
    });
    opened.push(host);
    return host;
  };
  const sendText = (by: OpenHost, audience: string, text: string, source = by.address): void =>
    by.bus.send(
      makeEnvelope(
        Say,
        { n: 1, text },
        { id: newId(), source, time: Date.now(), subject: '', audience },
      ),
    );

  it("accept messages from each other and their agents until the sender's key is revoked", async () => {
    const [a, b, c] = [await startHost('a'), await startHost('b'), await startHost('c')];
    // A group is those who are in it when something is said; who hears b has told it what he
    // joined.
    for (const { address } of [a, c]) sendText(b, address, 'met');
    await until(() => heard.length === 2, POLLING);
    heard.length = 0;
    await b.member!.speakFor(AGENT);
    // C showed no certificate of it.
    for (const { address } of [a, b]) sendText(c, address, 'false', AGENT);
    sendText(b, allHosts(REALM), 'true', AGENT);
    await until(() => heard.length >= 3, POLLING);
    expect(heard.toSorted()).toEqual(['a true', 'b true', 'c true']);
    await a.member!.members.revoke(b.address);
    await c.member!.members.refresh();
    sendText(b, c.address, 'revoked');
    sendText(a, c.address, 'goes on');
    await until(() => heard.length >= 4, POLLING);
    sendText(a, c.address, 'and on');
    await until(() => heard.length >= 5, POLLING);
    expect(heard.slice(3)).toEqual(['c goes on', 'c and on']);
  });

  it('encrypt their messages and shared state, and reject replays', async () => {
    const seen: Msg[] = [];
    const stranger = await NatsClient.open(server.url);
    stranger.connection.subscribe('>', { callback: (_, message) => void seen.push(message) });
    await stranger.connection.flush();
    const [a, b] = [await startHost('a'), await startHost('b')];
    await b.adopt(AGENT);
    sendText(a, b.address, 'a plain secret');
    await until(() => heard.length === 1, POLLING);
    const all = seen
      .map(({ subject, data }) => `${subject} ${Buffer.from(data).toString('latin1')}`)
      .join('\n');
    expect(all).toContain(`sk.${REALM}.h.${b.address.slice(-12)}`); // it did hear them
    for (const word of ['plain secret', Say.type, 'mind', 'host:', 'member/']) {
      expect(all).not.toContain(word);
    }
    for (const { subject, data, reply } of seen.filter((each) => each.subject.startsWith('sk.'))) {
      stranger.connection.publish(subject, data, reply === undefined ? {} : { reply });
    }
    await stranger.close();
    sendText(a, b.address, 'the next one');
    await until(() => heard.length >= 2, POLLING);
    expect(heard).toEqual(['b a plain secret', 'b the next one']);
  });

  it('continue local work and can be closed during a server outage', async () => {
    const [a, b] = [await startHost('a'), await startHost('b')];
    await server.kill();
    sendText(a, b.address, 'into the dark');
    await a.say(Say, { n: 2, text: 'still at work' });
    await a.close();
    await b.close();
    expect(heard).toEqual(['a still at work']);
  });

  it("refuse a host without the realm's key, the server's token or a unique name", async () => {
    await startHost('a');
    const home = join(directory, 'stranger');
    const plan = { realm: REALM, name: 'x', home, rooms: [() => notes('x')] };
    await expect(openHost({ ...plan, nats: server.url })).rejects.toThrow(
      /copy that file from the state directory of a host in the realm/,
    );
    copyFileSync(join(directory, 'a', 'realm.seed'), join(home, 'realm.seed'));
    await expect(openHost({ ...plan, name: 'a', nats: server.url })).rejects.toThrow(
      /give each host a unique name/,
    );
    const other = server.url.replace(TOKEN, 'guessed');
    await expect(openHost({ ...plan, nats: other })).rejects.toThrow(
      /cannot connect to the NATS server at 127\.0\.0\.1:\d+ /,
    );
    await server.stop();
    server = await NatsServer.start(
      'users: [{ user: "u", password: "p", permissions: { publish: ["$JS.API.>", "$KV.>"], subscribe: "_INBOX.>" } }]',
    );
    const user = { servers: `127.0.0.1:${server.port}`, user: 'u', password: 'p' };
    await expect(openHost({ ...plan, nats: user })).rejects.toThrow(
      /allow the user to publish and subscribe to sk\.r\.>/,
    );
    await expect(openHost({ ...plan, nats: 'http://127.0.0.1' })).rejects.toThrow(
      /is not a valid NATS server address/,
    );
    await expect(
      openHost({ realm: REALM, name: 'x', rooms: [], nats: server.url }),
    ).rejects.toThrow(/`nats` requires `home`/);
  });
});

/** Subjects, routes and the exchange, beyond what the conformance suite of a bus covers. */
import { describe, expect, it } from 'vitest';
import { Type } from 'typebox';
import type { Id } from '../kernel/index.ts';
import { defineContract } from './schemas/contract.ts';
import { type Envelope, makeEnvelope } from './transport/envelope.ts';
import { Exchange } from './transport/exchange.ts';
import { Routes } from './transport/routes.ts';
import { parseSubject, formatSubject } from './transport/subject.ts';

const Said = defineContract('test.event.said.v1', Type.Object({ key: Type.String() }), {
  orderingKey: 'key',
});

const id = (n: number): Id => n.toString(16).padStart(32, '0') as Id;

function numberedEnvelope(n: number, more: Partial<Envelope> = {}): Envelope {
  const spoken = { id: id(n), source: 'host:r/b', time: 0, subject: '', audience: 'host:r/a' };
  return makeEnvelope(Said, { key: 'k' }, { ...spoken, ...(more as object) });
}

describe('message bus subjects', () => {
  it('round-trip through formatting and parsing', () => {
    for (const kind of ['host', 'group', 'pool'] as const) {
      expect(parseSubject(formatSubject('r', kind, 'n'))).toEqual({
        kind,
        realm: 'r',
        name: 'n',
        bucket: null,
      });
    }
    expect(parseSubject('sk.r.c')).toEqual({ kind: 'control', realm: 'r', name: '', bucket: null });
    const topic = `sk.r.t.${Said.type}.7`;
    expect(parseSubject(topic)).toEqual({ kind: 'topic', realm: 'r', name: Said.type, bucket: 7 });
    expect(parseSubject(topic.slice(0, topic.lastIndexOf('.')))).toMatchObject({
      kind: 'topic',
      bucket: null,
    });
    for (const text of [
      'host:r/a',
      'sk.r.t.a.event.b.v1.64',
      'sk.r.g.',
      'sk.r.g.a.b',
      'sk..g.a',
      'sk.r.t.a.event.b.v1.07',
    ]) {
      expect(parseSubject(text)).toBeNull();
    }
    expect(() => formatSubject('r', 'group', 'a.b')).toThrow(/cannot be part of a subject/);
  });
});

describe('cached routes from addresses to hosts', () => {
  it('keep the newest route for an address, and drop least recently used and outdated entries', () => {
    const routes = new Routes(2);
    routes.learn('a', { host: 'east', epoch: 5 });
    routes.learn('a', { host: 'west', epoch: 4 });
    expect(routes.to('a')).toEqual({ host: 'east', epoch: 5 });
    routes.learn('b', { host: 'east', epoch: 1 });
    routes.to('a');
    routes.learn('c', { host: 'east', epoch: 1 });
    expect(routes.size).toBe(2);
    expect(routes.to('b')).toBeNull();
    expect(routes.moved('a', 4)).toBe(true); // a newer one is known by now
    expect(routes.moved('a', 5)).toBe(false);
    expect(routes.to('a')).toBeNull();
  });
});

describe('a message exchange', () => {
  const make = (): Exchange =>
    new Exchange({ onReady: () => {}, onUndelivered: () => expect.unreachable() });

  it('continues with the same and later messages after a receiver throws', () => {
    const exchange = make();
    const got: number[] = [];
    let breaks = true;
    exchange.attach('host:r/a', () => {
      if (breaks) throw new Error('broken');
      return got.push(1) > 0;
    });
    exchange.attach('host:r/b', () => got.push(2) > 0);
    exchange.send(numberedEnvelope(1));
    exchange.send(numberedEnvelope(2, { audience: 'host:r/b' }));
    expect(() => exchange.deliver(0)).toThrow('broken');
    breaks = false;
    exchange.deliver(0);
    expect(new Set(got)).toEqual(new Set([1, 2]));
    expect(exchange.waiting).toBe(0);
  });

  it('dequeues the accepted message, even if the receiver sent itself a more urgent one meanwhile', () => {
    const exchange = make();
    const got: string[] = [];
    exchange.attach('host:r/a', ({ id: each }) => {
      if (got.push(each) === 1) exchange.send(numberedEnvelope(2, { priority: 0 }));
      return true;
    });
    exchange.send(numberedEnvelope(1, { priority: 3 }));
    exchange.deliver(0);
    exchange.deliver(0);
    expect(got).toEqual([id(1), id(2)]);
    expect(exchange.waiting).toBe(0);
  });

  it('does not deliver expired messages from an address or a pool', () => {
    const expired: string[] = [];
    const exchange = new Exchange({
      onReady: () => {},
      onUndelivered: ({ audience }, { reason }) => expired.push(audience + reason),
    });
    for (const audience of ['host:r/a', 'sk.r.q.p']) {
      exchange.send(numberedEnvelope(1, { audience, ttl: 1000 }));
    }
    exchange.attach('host:r/a', () => expect.unreachable());
    exchange.join('host:r/a', 'sk.r.q.p');
    exchange.deliver(3001);
    expect(expired).toEqual(['host:r/aexpired', 'sk.r.q.pexpired']);
    expect(exchange.waiting).toBe(0);
  });

  it('delivers a group or topic message once to a member with duplicate or overlapping subscriptions', () => {
    const exchange = make();
    const got: string[] = [];
    exchange.attach('host:r/a', ({ audience }) => got.push(audience) > 0);
    const topic = `sk.r.t.${Said.type}`;
    for (const to of ['sk.r.g.g', 'sk.r.g.g', topic, `${topic}.3`]) exchange.join('host:r/a', to);
    for (const audience of ['sk.r.g.g', `${topic}.3`]) {
      exchange.send(numberedEnvelope(1, { audience }));
    }
    exchange.deliver(0);
    expect(got).toEqual(['sk.r.g.g', `${topic}.3`]);
  });

  it('does not keep addresses that nobody uses', () => {
    const exchange = make();
    for (let n = 0; n < 140_000; n++) {
      exchange.send(numberedEnvelope(1, { audience: `sk.r.g.group${n}` }));
    }
    // 131,072 addresses would be too many.
    expect(() => exchange.attach('host:r/a', () => true)).not.toThrow();
  });

  it('lets only individual addresses join, and only groups, topics or pools', () => {
    const exchange = make();
    expect(() => exchange.join('host:r/a', 'sk.r.h.b')).toThrow(
      /it is not a group, a topic or a pool/,
    );
    expect(() => exchange.join('sk.r.g.a', 'sk.r.g.b')).toThrow(
      /only an individual address can be a member/,
    );
  });
});

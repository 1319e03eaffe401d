import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { canonicalJson, type Id } from '../kernel/index.ts';
import type { Envelope } from '../protocol/index.ts';
import { Batch, Writes } from './batch.ts';
import { canonicalMessage, canonicalRequest } from './canonical-text.ts';
import { Collector } from './collector.ts';

it('serializing an activity request with a pre-serialized payload gives the same text as canonicalJson', () => {
  const text = fc.string({ unit: 'binary' });
  const requests = fc.record({
    name: text,
    kind: fc.constantFrom('pure', 'once', 'idempotent'),
    payload: fc.array(text),
    fence: fc.nat(),
    attempt: fc.nat(),
    deadline: fc.option(fc.nat()),
    scopes: fc.option(fc.array(text), { nil: undefined }),
    reduces: fc.constantFrom(true, undefined),
    causation: fc.option(text),
    actor: text,
    key: text,
    idempotencyKey: text,
  });
  fc.assert(
    fc.property(requests, (request) => {
      expect(canonicalRequest(request as never, canonicalJson(request.payload))).toBe(
        canonicalJson({ ...request, actor: undefined, room: request.actor }),
      );
    }),
  );
});

it('serializing a message with pre-serialized data gives the same text as canonicalJson', () => {
  const id = fc.stringMatching(/^[0-9a-f]{32}$/) as fc.Arbitrary<Id>;
  const whole = fc.maxSafeNat();
  const messages: fc.Arbitrary<Envelope> = fc.record({
    id,
    source: fc.string(),
    type: fc.string(),
    time: whole,
    subject: fc.string({ unit: 'binary' }),
    dataschema: fc.string(),
    data: fc.dictionary(
      fc.string({ unit: 'grapheme-ascii', minLength: 1 }).map((key) => `k${key}`),
      whole,
    ),
    correlation: id,
    causation: fc.option(id),
    idempotencyKey: fc.string({ unit: 'binary' }),
    ttl: whole,
    priority: fc.constantFrom(0, 1, 2, 3),
    audience: fc.string(),
    place: fc.option(fc.record({ host: fc.string(), epoch: whole })),
    routing: fc.constantFrom('direct', 'broadcast'),
    keyId: fc.string(),
    session: fc.string(),
    sequence: whole,
    haltEpoch: whole,
    approvals: fc.array(fc.string(), { maxLength: 3 }),
    traceparent: fc.string(),
    coordination: fc.option(
      fc.record({
        targetArrival: whole,
        window: whole,
        payloadWeight: whole,
        requires: fc.array(fc.string(), { maxLength: 2 }),
        verb: fc.constantFrom('act', 'sync'),
        lead: whole,
        expectedProcessing: whole,
        confidence: fc.nat(1000),
        expectation: fc.constant('ready'),
      }),
    ),
    dependsOn: whole,
  });
  fc.assert(
    fc.property(messages, (message) => {
      expect(canonicalMessage(message, canonicalJson(message.data))).toBe(canonicalJson(message));
    }),
  );
});

it('rejects effects that an actor emits after its input was handled', () => {
  const collector = new Collector('desk', 1, () => '0'.repeat(32) as Id);
  const effects = collector.begin(new Batch(), null, 0, false);
  collector.end();
  expect(() => effects.put('task', 'a', 1)).toThrow(
    'actor desk used its Effects object after the handler returned',
  );
  expect(() => effects.timer('a', 1)).toThrow('after the handler returned');
});

it('a batch keeps the last write of each record, in the order of first writes', () => {
  const name = fc.constantFrom('a', 'b', 'c');
  fc.assert(
    fc.property(
      fc.array(fc.tuple(name, name, name, fc.option(fc.string())), { maxLength: 40 }),
      (all) => {
        const writes = new Writes();
        const last = new Map<string, object>();
        for (const [actor, table, key, value] of all) {
          writes.set(actor, 1, table, key, value);
          last.set(`${actor}/${table}/${key}`, { actor, table, key, version: 1, value });
        }
        expect(writes.list).toEqual([...last.values()]);
      },
    ),
  );
});

import { Type } from 'typebox';
import { describe, expect, it } from 'vitest';
import { defineContract } from './contract.ts';
import {
  isProjectable,
  openClosedObjects,
  projectMessage,
  Projector,
} from './contract-projection.ts';
import { bundle } from './json-schema.ts';

const closed = { additionalProperties: false } as const;
const Line = Type.Object({ sku: Type.String(), count: Type.Optional(Type.Integer()) }, closed);
const order = defineContract(
  'shop.event.order.v1',
  Type.Object(
    {
      id: Type.String(),
      lines: Type.Array(Line),
      extra: Type.Optional(Type.Unsafe({ type: 'object' })),
    },
    closed,
  ),
);

/** A tree of conditions, and a leaf at the end of so many levels of it. */
const condition = {
  anyOf: ['all', 'any', 'not'].map((op) => ({
    type: 'object',
    properties: { op: { const: op }, of: { $ref: '#' } },
    ...closed,
  })),
};
const nested = (levels: number, leaf: object): object =>
  levels === 1 ? leaf : { op: 'not', of: nested(levels - 1, leaf) };

describe("fitting a received message to the consumer's version of the schema", () => {
  it('leaves a message that fits as it is, and does not copy it', () => {
    const message = { id: '1', lines: [{ sku: 'a' }] };
    const seen = projectMessage(order, message);
    expect(seen).toEqual({ ok: true, value: message, dropped: [] });
    expect(seen.ok && seen.value).toBe(message);
  });

  it('drops and reports unknown fields at any depth, but keeps open objects whole', () => {
    const message = Object.freeze({
      id: '1',
      gift: true,
      lines: [{ sku: 'a', colour: 'red', count: 2 }, { sku: 'b' }],
      extra: { any: 1 },
    });
    expect(projectMessage(order, message)).toEqual({
      ok: true,
      value: { id: '1', lines: [{ sku: 'a', count: 2 }, { sku: 'b' }], extra: { any: 1 } },
      dropped: ['/gift', '/lines/0/colour'],
    });
  });

  it('does not repair missing or invalid fields', () => {
    expect(projectMessage(order, { id: '1', gift: true })).toMatchObject({
      ok: false,
      findings: [expect.stringContaining('lines')],
    });
    expect(projectMessage(order, { id: 1, lines: [], gift: true }).ok).toBe(false);
    expect(projectMessage(order, null).ok).toBe(false);
  });

  it('drops a property called __proto__ like any other', () => {
    const message = JSON.parse('{"id":"1","lines":[],"__proto__":{"admin":true}}') as unknown;
    const seen = projectMessage(order, message);
    expect(seen).toEqual({ ok: true, value: { id: '1', lines: [] }, dropped: ['/__proto__'] });
    expect(seen.ok && 'admin' in (seen.value as object)).toBe(false);
  });

  it('picks the union member that matches fully, or else the one that keeps most fields', () => {
    const union = defineContract(
      'a.event.b.v1',
      Type.Object(
        {
          u: Type.Union([
            Type.Object({ a: Type.Integer() }, closed),
            Type.Object({ a: Type.Integer(), b: Type.Integer() }, closed),
          ]),
        },
        closed,
      ),
    );
    expect(projectMessage(union, { u: { a: 1, b: 2 } })).toMatchObject({
      value: { u: { a: 1, b: 2 } },
      dropped: [],
    });
    expect(projectMessage(union, { u: { a: 1, b: 2, c: 3 } })).toMatchObject({
      value: { u: { a: 1, b: 2 } },
      dropped: ['/u/c'],
    });
    expect(projectMessage(union, { u: { b: 2 } }).ok).toBe(false);
  });

  it('follows recursive references, and stops at the maximum message depth', () => {
    const schema = {
      $defs: {
        node: {
          type: 'object',
          properties: { next: { $ref: '#/$defs/node' } },
          additionalProperties: false,
        },
      },
      $ref: '#/$defs/node',
    };
    expect(new Projector(bundle(schema)).project({ next: { next: { x: 1 } }, y: 1 })).toEqual({
      value: { next: { next: {} } },
      dropped: ['/next/next/x', '/y'],
    });
    let deep: object = {};
    for (let i = 0; i < 10_000; i++) deep = { next: deep };
    expect(new Projector(bundle(schema)).project(deep).value).toBe(deep);
  });

  it('does not revisit a leaf for every path through nested unions', () => {
    let looks = 0;
    const leaf = new Proxy(
      { op: 'all', more: 1 },
      { ownKeys: (target) => ((looks += 1), Reflect.ownKeys(target)) },
    );
    expect(new Projector(bundle(condition)).project(nested(9, leaf))).toEqual({
      value: nested(9, { op: 'all' }),
      dropped: [`${'/of'.repeat(8)}/more`],
    });
    expect(looks).toBeLessThan(200);
  });

  it('does not count references and unions towards the depth limit', () => {
    const { value } = new Projector(bundle(condition)).project(nested(63, { op: 'all', more: 1 }));
    expect(value).toEqual(nested(63, { op: 'all' }));
    expect(new Projector(bundle({ $ref: '#' })).project(value).value, 'a circle ends').toBe(value);
  });

  it('reports at most 16 paths of one message', () => {
    const message = {
      id: '1',
      lines: [],
      ...Object.fromEntries(Array.from({ length: 100 }, (_, i) => [`x${i}`, i])),
    };
    const seen = projectMessage(order, message);
    expect(seen.ok && seen.dropped).toHaveLength(16);
  });
});

describe('schemas that allow unknown fields to be dropped from a message', () => {
  it('exclude those whose constraints are affected by dropping properties', () => {
    const object = { type: 'object', properties: { a: {} }, additionalProperties: false };
    expect(isProjectable(bundle(object))).toBe(true);
    expect(isProjectable(bundle({ anyOf: [object, { type: 'null' }] }))).toBe(true);
    for (const more of [
      { maxProperties: 2 },
      { not: {} },
      { required: ['b'] },
      { oneOf: [{}] },
      { propertyNames: {} },
      { allOf: [object] },
    ]) {
      expect(isProjectable(bundle({ ...object, ...more })), JSON.stringify(more)).toBe(false);
    }
    expect(isProjectable(bundle({ type: 'array', uniqueItems: true, items: object }))).toBe(false);
    expect(
      isProjectable(bundle({ type: 'array', uniqueItems: true, items: { type: 'string' } })),
    ).toBe(true);
    expect(openClosedObjects(bundle({ type: 'array', items: object })).root).toEqual({
      type: 'array',
      items: { type: 'object', properties: { a: {} } },
    });
  });
});

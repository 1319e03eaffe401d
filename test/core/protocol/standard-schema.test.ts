import { toStandardJsonSchema } from '@valibot/to-json-schema';
import { type } from 'arktype';
import * as v from 'valibot';
import { describe, expect, expectTypeOf, it } from 'vitest';
import { z } from 'zod';
import * as mini from 'zod/mini';
import { z as z3 } from 'zod/v3';
import { InvalidDataError, InvalidOptionError } from '../../../src/core/kernel/index.ts';
import {
  type DataOf,
  defineContract,
  type ResultOf,
  Type,
} from '../../../src/core/protocol/index.ts';

const isEven = (n: number) => n % 2 === 0;
const valibot = v.object({
  to: v.string(),
  n: v.pipe(v.number(), v.check(isEven)),
  tag: v.optional(v.string(), 'new'),
});

describe.each([
  [
    'Zod 4',
    z.object({ to: z.string(), n: z.number().refine(isEven), tag: z.string().default('new') }),
    true,
  ],
  [
    'Zod 3',
    z3.object({ to: z3.string(), n: z3.number().refine(isEven), tag: z3.string().default('new') }),
    false,
  ],
  [
    'Zod Mini',
    mini.object({
      to: mini.string(),
      n: mini.number().check(mini.refine(isEven)),
      tag: mini.prefault(mini.string(), 'new'),
    }),
    false,
  ],
  ['Valibot', valibot, false],
  ['Valibot with JSON Schema', toStandardJsonSchema(valibot), true],
  [
    'ArkType',
    type({ to: 'string', n: type('number').narrow(isEven), tag: "string = 'new'" }),
    true,
  ],
])('a contract from %s', (_, schema, hasJsonSchema) => {
  const Mail = defineContract('mail', schema, { orderingKey: 'to' });

  it('enforces types and refinements, and names the path', () => {
    expect(Mail.check({ to: 'a', n: 2, tag: '' })).toBe(true);
    for (const wrong of [
      null,
      undefined,
      'a',
      [],
      {},
      { to: 1, n: 2, tag: '' },
      { to: 'a', n: 3, tag: '' },
    ]) {
      expect(Mail.check(wrong)).toBe(false);
      expect(Mail.explain(wrong)).not.toEqual([]);
      expect(() => Mail.parse(wrong)).toThrow(InvalidDataError);
    }
    expect(() => Mail.parse({ to: 'a', n: 3 })).toThrow(
      /^app\.event\.mail\.v1 violates its contract: \/n: /,
    );
  });

  it('applies defaults in parse, while validation rejects a value that lacks them', () => {
    const given = Object.freeze({ to: 'a', n: 2 });
    expect(Mail.parse(given)).toEqual({ to: 'a', n: 2, tag: 'new' });
    expect(Mail.explain(given)).toEqual(['/tag: the schema would fill in or change this value']);
  });

  it('exposes its fields as a JSON Schema, and refuses an ordering key that is not one of those fields', () => {
    expect(Mail.schema).toMatchObject({
      type: 'object',
      properties: { to: hasJsonSchema ? { type: 'string' } : {}, n: {} },
    });
    expect(Mail.hash).toBe(defineContract('app.event.mail.v1', schema, { orderingKey: 'to' }).hash);
    expect(() => defineContract('mail', schema, { orderingKey: 'too' })).toThrow(
      'too is not a field',
    );
  });
});

describe('a Standard Schema', () => {
  it('gives a contract the TypeScript types of its data and its result', () => {
    const Quote = defineContract('quote', z.object({ n: z.number().default(1) }), {
      result: v.object({ price: v.number() }),
    });
    expectTypeOf<DataOf<typeof Quote>>().toEqualTypeOf<{ n: number }>();
    expectTypeOf<ResultOf<typeof Quote>>().toEqualTypeOf<{ price: number }>();
    expect(Quote.result?.parse({ price: 19.99 })).toEqual({ price: 19.99 });
    expect(() => Quote.result?.parse({ price: '1' })).toThrow(
      'the result of app.event.quote.v1 violates its contract: /price',
    );
    expect(Quote.hash).toBe(defineContract('quote', z.object({ n: z.number().default(1) })).hash);
  });

  it('treats unknown keys as its library does', () => {
    const given = { a: 1, b: 2 };
    expect(defineContract('a', z.object({ a: z.number() })).parse(given)).toEqual({ a: 1 });
    expect(defineContract('a', z.looseObject({ a: z.number() })).parse(given)).toEqual(given);
    expect(defineContract('a', z.strictObject({ a: z.number() })).check(given)).toBe(false);
  });

  it('may normalize a value only with an idempotent transform', () => {
    expect(defineContract('a', z.string().trim().toLowerCase()).parse(' Ann ')).toBe('ann');
    const doubling = z3.number().transform((n) => n * 2);
    expect(() => defineContract('a', doubling).parse(1)).toThrow(
      'move the transform to the handler',
    );
    expect(() => defineContract('a', z3.string().transform(Number)).parse('1')).toThrow(
      'move the transform to the handler',
    );
    expect(() => defineContract('a', z3.coerce.date()).parse(0)).toThrow('is an instance of Date');
  });

  it.each([
    ['a Zod transform', z.object({ a: z.string().transform((text) => text.length) })],
    ['a Zod date', z.object({ a: z.date() })],
    ['an asynchronous Valibot schema', v.objectAsync({ a: v.string() })],
  ])('is refused when it is %s', (_, schema) => {
    expect(() => defineContract('a', schema)).toThrow(InvalidOptionError);
  });

  it('accepts nothing through a refinement that is asynchronous or throws', () => {
    const fail = (): boolean => JSON.parse('') as boolean;
    const schemas = [
      z.string().refine(async () => true),
      z3.string().refine(async () => true),
      z.string().refine(fail),
      v.pipe(v.string(), v.check(fail)),
    ];
    for (const schema of schemas) {
      expect(defineContract('a', schema).explain('text').join()).toMatch(/threw/);
    }
  });

  it('lets a contract use a field of a union or a refined object as its ordering key', () => {
    const schemas = [
      z.discriminatedUnion('kind', [
        z.object({ kind: z.literal('a'), to: z.string() }),
        z.object({ kind: z.literal('b') }),
      ]),
      z.object({ to: z.string() }).meta({ id: 'Mail' }),
      z3.object({ to: z3.string() }).refine(Boolean),
      v.union([v.object({ to: v.string() }), v.object({ from: v.string() })]),
    ];
    for (const schema of schemas) {
      expect(defineContract('a', schema, { orderingKey: 'to' }).orderingKey).toBe('to');
    }
  });

  it('that Zod converted to JSON Schema gives the same contract hash as the plain JSON document', () => {
    const converted = z.toJSONSchema(z.object({ a: z.string() }));
    expect(defineContract('a', converted).hash).toBe(
      defineContract('a', JSON.parse(JSON.stringify(converted)) as object).hash,
    );
  });
});

describe('a JSON Schema', () => {
  const cycle: Record<string, unknown> = { type: 'array' };
  cycle.items = cycle;

  it.each([
    [{ text: 'string' }, '"text" is not a JSON Schema keyword'],
    [{ text: z.string() }, 'wrap its fields'],
    [{ title: Type.String() }, 'wrap its fields'],
    [{ items: Type.Array(Type.String()), id: Type.String() }, 'wrap its fields'],
    [
      { type: 'object', properties: { a: z.string() } },
      '/properties/a: a zod schema cannot be part of a JSON Schema',
    ],
    [{ type: 'object', properties: { a: 'string' } }, 'is not a valid value for this keyword'],
    [{ type: 'strin' }, 'is not a valid value for this keyword'],
    [{ type: 'string', minLenght: 1 }, 'did you mean "minLength"?'],
    [{ type: 'string', pattern: '(' }, 'is not a regular expression'],
    [{ type: 'number', maximum: NaN }, 'must be a finite number'],
    [cycle, 'circular'],
    [String, 'got a function'],
    [new Map(), 'expected JSON Schema or a Standard Schema'],
    [undefined, 'got undefined'],
  ])('is refused when a validator would ignore part of it: %#', (schema, problem) => {
    expect(() => defineContract('a', schema as object)).toThrow(problem);
  });

  it('may have fractions and annotations of its own', () => {
    const Price = defineContract(
      'price',
      Type.Number({ minimum: 0.01, multipleOf: 0.01, example: 1, 'x-unit': 'EUR' }),
    );
    expect([19.99, 0, 1.001].map(Price.check)).toEqual([true, false, false]);
    expect(Price.hash).toMatch(/^[0-9a-f]{64}$/);
  });
});

it('a short contract name such as "ticket" expands to a full type such as "app.event.ticket.v1"', () => {
  expect(defineContract('ticket', Type.Any()).type).toBe('app.event.ticket.v1');
  expect(defineContract('refund-paid.v2', Type.Any()).type).toBe('app.event.refund-paid.v2');
  expect(defineContract('refund', Type.Any(), { risk: 'gated' }).type).toBe('app.intent.refund.v1');
});

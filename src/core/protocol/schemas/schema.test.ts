/** What the builders of contracts write, against the library whose types they have. */
import { Type as TypeBox } from 'typebox';
import { describe, expect, it } from 'vitest';
import { Type } from './schema.ts';

const closed = { additionalProperties: false } as const;
const written = (T: typeof Type): unknown[] => [
  T.Object(
    {
      a: T.Optional(T.String({ minLength: 1 })),
      b: T.Integer({ minimum: 0 }),
      c: T.Array(T.Number(), { maxItems: 2 }),
    },
    closed,
  ),
  T.Object({ a: T.Optional(T.Boolean()) }),
  T.Union([T.Null(), T.Literal('a'), T.Literal(1), T.Enum(['x', 'y'])], {
    description: 'one of these',
  }),
  T.Unsafe<string>(T.Enum(['x'])),
  T.Optional(T.Unsafe({ type: 'object', properties: { toString: {} } })),
  T.Array(T.Any({ title: 'anything' })),
  T.Unknown(),
];

describe('schema builders', () => {
  it('produce exactly what TypeBox produces, including hidden markers', () => {
    const marks = (schemas: unknown[]): unknown[] =>
      schemas.map((each) =>
        ['~kind', '~optional'].map((mark) => (each as Record<string, unknown>)[mark]),
      );
    expect(JSON.stringify(written(Type))).toBe(JSON.stringify(written(TypeBox)));
    expect(marks(written(Type))).toEqual(marks(written(TypeBox)));
  });

  it('may be mixed with those of TypeBox', () => {
    const ours = TypeBox.Object({ a: Type.Optional(Type.String()), b: Type.Null() });
    const theirs = Type.Object({ a: TypeBox.Optional(TypeBox.String()), b: TypeBox.Null() });
    expect(JSON.stringify(ours)).toBe(JSON.stringify(theirs));
  });
});

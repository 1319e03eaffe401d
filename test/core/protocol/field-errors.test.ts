import { expect, it } from 'vitest';
import { z } from 'zod';
import { defineContract, Type } from '../../../src/entry/index.ts';

function fieldErrors(schema, value) {
  try {
    defineContract('form', schema).parse(value);
  } catch (error) {
    return error.fields;
  }
  return [];
}

it.each([
  [Type.String({ pattern: '\\S' }), ' ', 'must not be empty'],
  [
    Type.String({ pattern: '^[A-Z]{3}$', minLength: 3 }),
    'abc',
    'does not have the required format',
  ],
  [Type.String({ maxLength: 2 }), 'abc', 'is too long; the limit is 2 characters'],
  [Type.Integer({ minimum: 1 }), 0, 'must be at least 1'],
  [Type.Integer(), 1.5, 'must be a whole number'],
  [Type.Enum(['a', 'b']), 'c', 'must be one of "a", "b"'],
  [Type.Union([Type.Literal('a'), Type.Integer()]), 'c', 'is not one of the allowed values'],
  [Type.Array(Type.String(), { minItems: 1 }), [], 'must not be empty'],
])('describes a violation of %j once, without the schema', (field, value, problem) => {
  expect(fieldErrors(Type.Object({ field }), { field: value })).toEqual([
    { path: '/field', problem },
  ]);
});

it("hides a library's regular expression, but keeps the message of the schema's author", () => {
  const schema = z.object({
    plain: z.string().regex(/^A-\d+$/),
    own: z.string().regex(/^A-\d+$/, 'looks like A-17'),
  });
  expect(fieldErrors(schema, { plain: 'x', own: 'x' })).toEqual([
    { path: '/plain', problem: 'does not have the required format' },
    { path: '/own', problem: 'looks like A-17' },
  ]);
});

/** The private services of a check or an agent, with the variables and steps of the CI job that declares them. */
import type { Static } from 'typebox';
import { Type } from '../../protocol/schemas/schema.ts';

const closed = { additionalProperties: false } as const;
const Text = Type.String({ maxLength: 4096 });
const Variables = Type.Unsafe<Record<string, string>>({
  type: 'object',
  patternProperties: { '^[A-Za-z_][A-Za-z0-9_]*$': Text },
  ...closed,
});

/** A server that starts empty for one program, and ends with it. */
export const PrivateService = Type.Object(
  {
    /** Variables and steps refer to its port as `{port:NAME}`. */
    name: Type.String({ pattern: '^[A-Za-z0-9][A-Za-z0-9_.-]{0,63}$' }),
    kind: Type.Union([Type.Literal('postgres'), Type.Literal('redis'), Type.Literal('mysql'), Type.Literal('command')]),
    /** Its port in a private network, or 0 for any. */
    port: Type.Integer({ minimum: 0, maximum: 65_535 }),
    /** CI's image. Of several installed versions, the one with its major version is preferred. */
    image: Type.Optional(Text),
    user: Type.Optional(Text),
    password: Type.Optional(Text),
    rootPassword: Type.Optional(Text),
    database: Type.Optional(Text),
    /** The shell line that starts one of the kind `command`, and the user's variables that lead to it. */
    command: Type.Optional(Text),
    env: Type.Optional(Variables),
  },
  closed,
);
export type PrivateService = Static<typeof PrivateService>;

export const CheckJob = Type.Object(
  {
    services: Type.Array(PrivateService, { maxItems: 16 }),
    /** A variable that the program gets in any case keeps its value. */
    env: Variables,
    /** The steps that run first, on the same services. One that fails ends the check only if it `isRequired`. */
    before: Type.Array(
      Type.Object(
        {
          command: Text,
          directory: Type.String({ maxLength: 1024 }),
          env: Type.Optional(Variables),
          isRequired: Type.Optional(Type.Boolean()),
        },
        closed,
      ),
      { maxItems: 64 },
    ),
  },
  closed,
);
export type CheckJob = Static<typeof CheckJob>;

/** The schema of `jobs:` in `skein.yaml`. */
import type { Static, TSchema } from 'typebox';
import { described } from '../../../core/protocol/schemas/described.ts';
import { Type } from '../../../core/protocol/schemas/schema.ts';
import { KNOWN_SERVICES, type ServiceName } from './known-services.ts';

export const JOBS_MAX = 256;

const closed = { additionalProperties: false } as const;
const option = <T extends TSchema>(description: string, schema: T) =>
  Type.Optional(described(description, schema));
const Text = Type.String({ maxLength: 4096 });
const Script = Type.String({ minLength: 1, maxLength: 16_000, pattern: '\\S' });
const Name = Type.String({ pattern: '^[A-Za-z0-9][A-Za-z0-9_.-]{0,63}$' });
const Variables = Type.Unsafe<Record<string, string | number | boolean>>({
  type: 'object',
  patternProperties: {
    '^[A-Za-z_][A-Za-z0-9_]*$': { type: ['string', 'number', 'boolean'], maxLength: 4000 },
  },
  propertyNames: { pattern: '^[A-Za-z_][A-Za-z0-9_]*$' },
});

export const JobServiceEntry = Type.Object(
  {
    name: described(
      "Its name. It is a server that Skein knows, or one under the file's `services`, unless `server` is set.",
      Name,
    ),
    server: option(
      "The kind of server, or `other` for one that the file's `services` starts. Default: its name.",
      Type.Unsafe<ServiceName | 'other'>({
        type: 'string',
        enum: [...Object.keys(KNOWN_SERVICES), 'other'],
      }),
    ),
    image: option(
      "CI's image, whose major version is preferred among the installed ones. Default: the kind of server.",
      Text,
    ),
    port: option(
      'Its port, or 0 for a free one. Default: the usual one.',
      Type.Integer({ minimum: 0, maximum: 65_535 }),
    ),
    user: option('The user that is created. Default: `postgres` or `root`.', Text),
    password: option('Its password. Default: none.', Text),
    'root-password': option("The password of MySQL's `root`. Default: none.", Text),
    database: option('The database that is created. Default: `app`.', Text),
    timezone: option('The time zone of PostgreSQL or MySQL. Default: `UTC`.', Text),
    collation: option(
      'The locale by which PostgreSQL sorts text. Default: `en_US.UTF-8`, or `C` for an Alpine image.',
      Text,
    ),
  },
  closed,
);

export const StepEntry = Type.Object(
  {
    run: option('The script, which runs whole. Default: none, for a step with `skip`.', Script),
    name: option(
      'Name in output and reports. Default: the script.',
      Type.String({ minLength: 1, maxLength: 200 }),
    ),
    directory: option(
      'Working directory, relative to the repository. Default: its root.',
      Type.String({ maxLength: 1024, pattern: '^(?!(?:.*/)?\\.\\.(?:/|$))' }),
    ),
    shell: option(
      '`bash`, which adds `pipefail`, `sh`, another program, or a command with `{0}` for the script. Default: `bash -e {0}`.',
      Type.String({ minLength: 1, maxLength: 1024 }),
    ),
    env: option('Variables of this step. Default: none.', Variables),
    minutes: option(
      'Time limit in minutes. Default: 10.',
      Type.Number({ exclusiveMinimum: 0, maximum: 7 * 24 * 60 }),
    ),
    skip: option(
      'Why the step does not run. The plan and each verdict name it. Default: it runs.',
      Text,
    ),
  },
  closed,
);

export const JobEntry = Type.Object(
  {
    from: option(
      'Written by `skein init`, so that the plan can tell when CI has changed. Default: none.',
      Text,
    ),
    services: option(
      'Servers that start empty for the job.',
      Type.Array(Type.Union([Name, JobServiceEntry]), { maxItems: 16 }),
    ),
    env: option('Variables of all its steps. Default: none.', Variables),
    steps: described(
      'Its steps, in order.',
      Type.Array(Type.Union([Script, StepEntry]), { minItems: 1, maxItems: 256 }),
    ),
  },
  closed,
);
export type JobEntry = Static<typeof JobEntry>;

export type Jobs = Record<string, false | JobEntry>;
export const Jobs = Type.Unsafe<Jobs>({
  type: 'object',
  propertyNames: { minLength: 1, maxLength: 200 },
  additionalProperties: Type.Union([Type.Literal(false), JobEntry]),
  maxProperties: JOBS_MAX,
});

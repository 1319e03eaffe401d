/**
 * The jobs that judge a change, and what a check or an agent gets from one: services, variables and
 * earlier steps.
 */
import type { Static } from 'typebox';
import { Type } from '../../../../core/protocol/schemas/schema.ts';

const closed = { additionalProperties: false } as const;
const Text = Type.String({ maxLength: 4096 });
const Script = Type.String({ maxLength: 16_384 });
const Label = Type.String({ minLength: 1, maxLength: 200 });
const Directory = Type.String({ maxLength: 1024 });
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
    kind: Type.Union([
      Type.Literal('postgres'),
      Type.Literal('redis'),
      Type.Literal('mysql'),
      Type.Literal('command'),
    ]),
    /** Its port in a private network, or 0 for any. */
    port: Type.Integer({ minimum: 0, maximum: 65_535 }),
    /** CI's image. Of several installed versions, the one with its major version is preferred. */
    image: Type.Optional(Text),
    user: Type.Optional(Text),
    password: Type.Optional(Text),
    rootPassword: Type.Optional(Text),
    database: Type.Optional(Text),
    /** Default: UTC. */
    timezone: Type.Optional(Text),
    /** The locale by which PostgreSQL sorts text. Default: that of its image. */
    collation: Type.Optional(Text),
    /**
     * The shell line that starts one of the kind `command`, and the user's variables that lead to
     * it.
     */
    command: Type.Optional(Text),
    env: Type.Optional(Variables),
  },
  closed,
);
export type PrivateService = Static<typeof PrivateService>;

/** One step of a job. Its text may contain `{path:workspace}` and `{path:temp}`. */
const JobStep = Type.Object(
  {
    /** The script. It is empty for an action, which always has a reason in `skip`. */
    run: Script,
    name: Type.Optional(Label),
    /** Relative to the repository. Default: its top. */
    directory: Type.Optional(Directory),
    /**
     * `bash`, `sh`, `python`, or a command line with `{0}` for the script's file. Default:
     * `bash -e {0}`.
     */
    shell: Type.Optional(Text),
    env: Type.Optional(Variables),
    minutes: Type.Optional(Type.Number({ exclusiveMinimum: 0 })),
    /** Why the step does not run. */
    skip: Type.Optional(Text),
  },
  closed,
);
export type JobStep = Static<typeof JobStep>;

/**
 * A job as CI or `skein.yaml` defines it. A service of the kind `command` without a command is one
 * that Skein does not know.
 */
export const Job = Type.Object(
  {
    name: Label,
    /** The file of CI that it was translated from, with `@` and a hash of that translation. */
    from: Type.Optional(Text),
    services: Type.Array(PrivateService, { maxItems: 16 }),
    env: Variables,
    steps: Type.Array(JobStep, { maxItems: 256 }),
    /** Why no step of it runs. */
    skip: Type.Optional(Text),
  },
  closed,
);
export type Job = Static<typeof Job>;

/** Makes a check a step of a job. The steps of one job run in one sandbox, on the same services. */
export const CheckStep = Type.Object(
  {
    job: Label,
    /** A command line with `{0}` for the file that has the check's command. */
    shell: Text,
    /** Its own variables, which take precedence over those that earlier steps export. */
    env: Variables,
    /** A hash of the earlier steps, on which its result depends. */
    after: Label,
    /** Why this test step cannot run. */
    obstacle: Type.Optional(Text),
  },
  closed,
);
export type CheckStep = Static<typeof CheckStep>;

export const CheckJob = Type.Object(
  {
    services: Type.Array(PrivateService, { maxItems: 16 }),
    /** A variable that the program gets in any case keeps its value. */
    env: Variables,
    /**
     * What CI's job has at this point and the check does not, such as a service. Its failing tests
     * are then not known failures.
     */
    lacks: Type.Optional(Text),
    /**
     * The steps that run first, on the same services. One that fails ends the check only if it
     * `isRequired`. A check with a `step` does not run them, but lends them to agents, previews and
     * the checks of tasks.
     */
    before: Type.Array(
      Type.Object(
        {
          command: Text,
          directory: Directory,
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

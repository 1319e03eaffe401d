/**
 * What a client may choose for a run, and the arguments of `skein plan` and `skein run` for such a
 * choice. A client never supplies a command: it names agents of `skein.yaml` and a file of the
 * repository, and its own text stays plain text. The local owner may also name an installed preset,
 * as they could in their terminal.
 */
import { lstat, realpath } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import type { Static } from 'typebox';
import { Type } from '../../../../core/protocol/index.ts';
import { agentsOnPath } from '../../../../features/runs/index.ts';
import { isSwitchedOff } from '../../../../features/runs/config/evidence.ts';
import { resolveSettings, type SkeinFile } from '../../../../features/runs/config/index.ts';
import { listTaskFiles } from '../../../../features/runs/tasks/task-file-candidates.ts';
import { defaultAllowances } from '../../../../features/runs/plan/default-limits.ts';
import { encodeTasks } from '../../../shared/calls.ts';
import { skeinFile } from '../../../shared/surface.ts';
import type { ApiContext } from '../../context.ts';
import { ApiError, unwrap } from '../../errors.ts';
import type { Person } from '../../person.ts';
import { UploadedImages } from './uploaded-images.ts';

const NO_FLAGS = { words: [], text: () => null, all: () => [], on: () => false };

export const CostMax = Type.Integer({
  minimum: 0,
  description:
    'The budget of the whole run in millionths of a USD; at most `costMax` of `/run-options`',
});
export const CHOICE = {
  task: Type.Optional(
    Type.String({
      pattern: '\\S',
      maxLength: 32_000,
      description: 'Plain text, whose first line is the title',
    }),
  ),
  file: Type.Optional(
    Type.String({
      description: 'Instead of `task`: a task file, relative to the top of the repository',
    }),
  ),
  agents: Type.Array(Type.String(), {
    minItems: 1,
    maxItems: 64,
    uniqueItems: true,
    description: 'Names from `/run-options`',
  }),
  images: Type.Optional(UploadedImages),
  costMax: Type.Optional(CostMax),
  reproduce: Type.Optional(
    Type.Boolean({
      description:
        'Whether a separate attempt writes tests from each task. Default: what `skein.yaml` says',
    }),
  ),
};
export const Choice = Type.Object(CHOICE, { title: 'RunChoice', additionalProperties: false });

export interface Configuration {
  readonly repository: string;
  readonly agents: NonNullable<SkeinFile['agents']>;
  /**
   * The budget that a run gets if the client names none, and the highest that a client may name. In
   * millionths of a USD.
   */
  readonly costMax: number;
  readonly costDayMax: number | null;
  /** Undefined if `skein.yaml` does not say. */
  readonly reproduce: boolean | undefined;
}

/**
 * Reads `skein.yaml` as `skein run` does. Throws if it is invalid, or if there is no repository.
 */
export async function readConfiguration(context: ApiContext): Promise<Configuration> {
  const repository = (await context.repository())?.repository;
  if (repository === undefined) {
    const isCluster = (await context.deployments.clusterFleets().catch(() => [])).length > 0;
    throw new ApiError(
      409,
      'no-repository',
      'this server has no git repository, so it cannot start a run',
      {
        details: isCluster
          ? [
              "A run works on the server's own machine. On a cluster, send the task to a fleet's coding agent.",
            ]
          : [],
        next: 'Start skein console in a git repository, without --home.',
      },
    );
  }
  const file = unwrap(await skeinFile(repository));
  const { costMax, costDayMax } = unwrap(resolveSettings(NO_FLAGS, context.surface.env, file));
  // With only a daily budget, a client may give a run all of it.
  const ceiling = Math.min(costMax.value ?? Infinity, costDayMax.value ?? Infinity);
  return {
    repository,
    agents: file.agents ?? {},
    costMax: ceiling === Infinity ? defaultAllowances(null).all.cost! : ceiling,
    costDayMax: costDayMax.value,
    reproduce: file.reproduce === undefined ? undefined : !isSwitchedOff(file.reproduce),
  };
}

/** The agents that this person may start. Throws if there is none. */
export function offeredAgents(
  { surface }: ApiContext,
  { isLocalOwner }: Person,
  { repository, agents }: Configuration,
): { readonly name: string; readonly description: string; readonly isPreset?: true }[] {
  const installed = isLocalOwner === true ? agentsOnPath(surface.env['PATH'] ?? '') : [];
  const offered = [
    ...Object.entries(agents).map(([name, { description = '' }]) => ({ name, description })),
    ...installed
      .filter(({ name }) => !Object.hasOwn(agents, name))
      .map(({ name }) => ({
        name,
        description: 'Installed on this machine',
        isPreset: true as const,
      })),
  ];
  if (offered.length > 0) return offered;
  throw new ApiError(409, 'no-agents', `no agent is defined in ${join(repository, 'skein.yaml')}`, {
    details: [
      isLocalOwner === true
        ? "No preset's program is on the console's PATH either."
        : 'Only the agents that this file defines can be started here.',
    ],
    next: 'Create or edit the file, and add for example: agents: { claude: { preset: claude } }',
  });
}

/** The `--max-cost` flag for a client's limit. Throws if that is above the configured one. */
export function costArguments(
  { costMax: ceiling }: Configuration,
  costMax: number | undefined,
): string[] {
  if (costMax === undefined) return [];
  if (costMax <= ceiling) return [`--max-cost=${(costMax / 1e6).toFixed(6)}`];
  throw new ApiError(
    403,
    'policy',
    `a limit of ${costMax / 1e6} USD is above the configured ${ceiling / 1e6} USD`,
    {
      next: 'Choose a lower limit, or raise limits.cost in skein.yaml.',
    },
  );
}

/**
 * Validates a choice, and returns the arguments that follow the command's name, and the command's
 * input.
 */
export async function choiceArguments(
  context: ApiContext,
  person: Person,
  { task, file, agents, costMax, reproduce }: Static<typeof Choice>,
): Promise<{ readonly args: readonly string[]; readonly stdin: string }> {
  if ((task === undefined) === (file === undefined)) {
    throw new ApiError(422, 'invalid-request', 'give either "task" or "file"');
  }
  const configuration = await readConfiguration(context);
  const offered = offeredAgents(context, person, configuration).map(({ name }) => name);
  // `--agent` would run any other name as a command.
  const unknown = agents.find((name) => !offered.includes(name));
  if (unknown !== undefined) {
    const next = `Choose among: ${offered.join(', ')}.`;
    throw new ApiError(
      422,
      'invalid-request',
      `skein.yaml defines no agent ${JSON.stringify(unknown)}`,
      { next },
    );
  }
  const flags = [
    ...agents.map((name) => `--agent=${name}`),
    ...costArguments(configuration, costMax),
  ];
  // The file may name the agent that writes reproductions, which the flag would replace.
  if (reproduce !== undefined && reproduce !== configuration.reproduce) {
    flags.push(reproduce ? '--reproduce=true' : '--no-reproduce');
  }
  // Like a task from `-m`, a written task is a new request each time, so it is never skipped as
  // done.
  if (task !== undefined) {
    return { args: [...flags, '--rerun', '--', '-'], stdin: encodeTasks([task.toWellFormed()]) };
  }
  return { args: [...flags, '--', await taskFilePath(configuration.repository, file!)], stdin: '' };
}

/** A task file can name check commands, so it must be one of the user's own files. */
async function taskFilePath(repository: string, file: string): Promise<string> {
  const path = join(repository, file);
  const isPlain = async (): Promise<boolean> =>
    (await lstat(path)).isFile() && (await realpath(dirname(path))) === dirname(path);
  if ((await listTaskFiles(repository)).includes(file) && (await isPlain().catch(() => false))) {
    return path;
  }
  throw new ApiError(
    422,
    'invalid-request',
    `${JSON.stringify(file)} is not a task file of this repository`,
    {
      next: 'Name a Markdown, YAML, JSON, CSV or text file by its path from the top of the repository. It must not be a link, or ignored by git.',
    },
  );
}

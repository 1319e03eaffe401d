/** `Runs.check`: resolves the change and its settings, and has it judged. */
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { decodeText, EncodingError, SAVE_AS_UTF8 } from '../../core/kernel/decode-text.ts';
import { NO_TIME_LIMIT_MS } from '../../core/kernel/duration.ts';
import { errorMessage } from '../../core/kernel/errors.ts';
import { checkChange } from '../../features/runs/change-check/check-change.ts';
import { resolveChange } from '../../features/runs/change-check/resolve-change.ts';
import type {
  CheckJob,
  CheckOptions,
  CheckReport,
} from '../../features/runs/change-check/types.ts';
import { readUserReproduction } from '../../features/runs/change-check/user-reproduction.ts';
import {
  buildRunRequest,
  type Overrides,
  resolveSettings,
  type SkeinFile,
} from '../../features/runs/config/index.ts';
import { parseSkeinText, skeinFile } from '../../features/runs/config/read.ts';
import { catchProblem } from '../../features/runs/delivery/reply-to-task.ts';
import type { RunRequest } from '../../features/runs/types.ts';
import {
  checkPartialClone,
  locateRepository,
  readCommit,
  readTree,
  repositoryAt,
  resolveCommit,
} from '../../features/runs/workspace/io/index.ts';
import { unwritableCacheProblem } from '../../features/runs/plan/disk-space.ts';
import { ProblemError, refuse, unwrap } from '../../platform/problem.ts';
import type { Outcome } from '../../platform/types.ts';
import type { Site } from './run-records.ts';

const CONFIG_FILE = 'skein.yaml';
const BOTH_FILES = `for a check, sandbox.enabled counts only if ${CONFIG_FILE} has it both in the base commit and in your working tree`;

export async function check(site: Site, options: CheckOptions): Promise<Outcome<CheckReport>> {
  const located = await locateRepository(site.io, site.repository);
  if (!located.ok) return refuse({ kind: 'missing', what: located.message, next: located.todo });
  const problem = unwritableCacheProblem();
  if (problem !== null) return { ok: false, problem };
  return catchProblem(() => checkIn(site, located.top, options));
}

async function checkIn(site: Site, top: string, options: CheckOptions): Promise<CheckReport> {
  const { io } = site;
  const range = await resolveChange(io, top, options);
  const head = range.base.commit;
  // The working tree of a sparse checkout has its other files from HEAD.
  const changed = range.change.commit ?? (await resolveCommit(io, top, 'HEAD')) ?? head;
  const unfetched = await checkPartialClone(io, await repositoryAt(io, top), [head, changed]);
  if (unfetched !== null) {
    throw new ProblemError({ kind: 'missing', what: unfetched.message, next: unfetched.todo });
  }
  const reproduction = await readUserReproduction(io, top, range.change.commit, options);
  if (options.reproductionCommand !== undefined && reproduction.length === 0) {
    throw new ProblemError({
      kind: 'usage',
      what: 'a reproduction command needs the test files that it runs',
      next: 'name them with --reproduction',
    });
  }

  // All settings come from the base, so that a change can neither excuse itself nor open the
  // sandbox for its own code.
  const baseTree = await readTree(io, top, head).catch((error: unknown) => {
    throw new ProblemError({
      kind: 'missing',
      what: errorMessage(error),
      next: 'fetch the files of the base commit, then repeat the command',
    });
  });
  const text = await baseTree.readFile(CONFIG_FILE, decodeText).catch((error: unknown) => {
    if (!(error instanceof EncodingError)) throw error;
    throw new ProblemError({
      kind: 'usage',
      what: `in the base commit, ${error.what}`,
      next: SAVE_AS_UTF8,
    });
  });
  const file = text === null ? {} : await parseBaseConfig(text, head);
  const onDisk = await readFile(join(top, CONFIG_FILE))
    .then((bytes) => decodeText(bytes, CONFIG_FILE))
    .catch((error: unknown) => (error instanceof EncodingError ? null : text));
  const isSame = onDisk?.replaceAll('\r', '') === text?.replaceAll('\r', '');
  const notes = isSame
    ? []
    : [`the ${CONFIG_FILE} in your working tree was not used: settings come from the base commit`];

  // The caller chooses the base, which may be an agent's commit. So the sandbox is off only if the
  // user's own file agrees.
  const own = await skeinFile(top);
  const isEnabled =
    file.sandbox?.enabled !== false || !own.ok || own.value.sandbox?.enabled !== false;
  const request = {
    ...toRunRequest(top, options, file),
    sandbox: options.sandbox ?? site.sandbox ?? isEnabled,
  };
  const prepare: CheckJob['prepare'] = async () => {
    const { prepare: prepareRun } = await import('../../features/runs/plan/prepare.ts');
    const { tree: headTree } = await readCommit(io, head, { cwd: top, asUser: true });
    const prepared = unwrap(
      await prepareRun(io, { top, head, headTree, branch: null, notes }, request),
    );
    const { refusal } = prepared;
    if (refusal !== undefined) {
      throw new ProblemError({ ...refusal, details: [...refusal.details, BOTH_FILES] });
    }
    return prepared;
  };
  const reserveBudget: CheckJob['reserveBudget'] = async (name, spec) => {
    const { withinDailyBudget } = await import('./daily-share.ts');
    return unwrap(await withinDailyBudget(site, name, { ...spec, agents: [] }, 0, request));
  };
  return checkChange({ request, notes, range, reproduction, options, prepare, reserveBudget });
}

async function parseBaseConfig(text: string, commit: string): Promise<SkeinFile> {
  const parsed = await parseSkeinText(text);
  if (parsed.ok) return parsed.value;
  throw new ProblemError({
    ...parsed.problem,
    what: `in the base commit ${commit.slice(0, 9)}, ${parsed.problem.what}`,
  });
}

/**
 * Builds the request of a run without tasks or agents. The options take the place of the flags of
 * `skein run`.
 */
function toRunRequest(
  top: string,
  options: CheckOptions,
  { reproduce: _reproduce, ...file }: SkeinFile,
): RunRequest {
  const { checks, allow, hold, passEnv, access, require, evidence, reviewer, maxCostUsd } = options;
  const lists: Readonly<Record<string, readonly string[] | undefined>> = {
    check: checks,
    allow,
    hold,
    'pass-env': passEnv,
    'sandbox-read': access?.read,
    'sandbox-file': access?.files,
    'sandbox-service': access?.services,
  };
  const texts: Readonly<Record<string, string | undefined>> = {
    require,
    evidence,
    reviewer,
    'max-cost': maxCostUsd?.toString(),
  };
  const flags: Overrides = {
    words: [],
    text: (name) => texts[name] ?? null,
    all: (name) => lists[name] ?? [],
    on: () => false,
  };
  const { SKEIN_AGENT: _agent, ...withoutAgent } = process.env;
  const env =
    reviewer === undefined ? { SKEIN_PASS_ENV: process.env.SKEIN_PASS_ENV } : withoutAgent;
  const request = unwrap(
    buildRunRequest(top, flags, env, file, unwrap(resolveSettings(flags, env, file))),
  );
  return { ...request, wallTimeMs: NO_TIME_LIMIT_MS };
}

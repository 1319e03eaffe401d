/**
 * Implements the `work.agent` activity, which runs one agent process on one task in a private
 * workspace. The agent receives its task, the failures of earlier attempts and the results of the
 * tasks that it depends on. Later activities collect and check its changes: this one does not
 * commit or merge, and its result does not indicate whether the task succeeded.
 *
 * A "preset" is Skein's built-in configuration for an agent CLI such as Claude Code. `agent.usage`
 * names the format of the program's output, and `usage` holds what was parsed from it: cost,
 * tokens, the agent's session id and its final message (`said`).
 */
import { mkdirSync, readdirSync } from 'node:fs';
import { readdir, rm, stat } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import { stripVTControlCharacters } from 'node:util';
import type { work } from '../../contracts/index.ts';
import {
  ActivityError,
  type ActivityFunction,
  type ActivityIo,
} from '../../../../runtime/embedded/activity.ts';
import type { ExecResult } from '../../../../runtime/embedded/exec.ts';
import { removeTree } from '../../workspace/io/repository/remove-tree.ts';
import { messageTail } from '../../contracts/questions.ts';
import { cloudFolders, selectedCloud } from './agent-variables.ts';
import { withoutBlocks } from './decision-record.ts';
import { failureLine } from './failure-line.ts';
import { knownReset, shareReset } from './known-limits.ts';
import { prepareLaunch } from './launch.ts';
import { type MemoryAccess, NO_MEMORY, openMemoryAccess } from './memory/access.ts';
import type { AgentActivityDependencies } from './activity-dependencies.ts';
import { parseModelArgv, resolveContextSettings } from './model/model-config.ts';
import { openStoredSession, type StoredSession } from './model/stored-sessions.ts';
import { outputTraits } from './output-formats.ts';
import { type Preset, presetForAgent } from './presets/preset-table.ts';
import {
  type AgentError,
  oneLine,
  classifyProviderError,
  classifyUnreachable,
} from './provider-errors.ts';
import { nextPause } from './provider-pauses.ts';
import { ownTemporaryDirectory } from '../../../../runtime/embedded/temporary-files.ts';
import { shortTemp } from '../../../../runtime/embedded/short-temp.ts';
import {
  KEEP_BYTES,
  OUTPUT_BYTES_MAX,
  type AgentProcessOutcome,
  runMonitored,
} from './monitored-process.ts';

export type { AgentActivityDependencies } from './activity-dependencies.ts';

const TAIL_MAX = 4096;
const FINAL_MESSAGE_MAX = 2000;

export function agentActivity(
  dependencies: AgentActivityDependencies,
): ActivityFunction<work.AgentPayload, work.AgentResult> {
  return async (payload, io) => {
    const scratch = join(dirname(payload.workspace), `${basename(payload.workspace)}.agent`);
    const temp = shortTemp(payload.workspace);
    const removeTempDirectories = (): Promise<unknown> =>
      Promise.all([removeTree(scratch), removeTree(temp)]);
    const releaseTemp = ownTemporaryDirectory(temp); // it gets a copy of the task's attachments
    await removeTempDirectories(); // remove leftovers of a crashed attempt
    mkdirSync(temp, { mode: 0o700 }); // throws if another user has created this path
    mkdirSync(join(scratch, 'tmp'), { recursive: true, mode: 0o700 });

    // Without the full sandbox, the agent could modify the user's own repository. Any such changes
    // are reported in `touched`.
    const listRepositoryChanges =
      payload.sandbox === 'full' ? null : await dependencies.watch(payload.repository);
    const { memory: askMemory } = dependencies;
    let memory = NO_MEMORY;
    try {
      // Two kinds of agent read no prompt, and so get no memories: a recorded agent, which only
      // applies a stored patch, and a goal's own program, which has `only` set. Nor does the author
      // of a reproduction, who must not learn of a fix from them or pass its tests on.
      const getsMemory =
        payload.agent.kind !== 'recorded' &&
        payload.agent.only === null &&
        payload.role !== 'reproduction';
      if (askMemory !== undefined && getsMemory) {
        memory = await openMemoryAccess(
          (request) => askMemory(payload, request),
          scratch,
          temp,
          io.signal,
        );
      }

      const result =
        payload.agent.kind === 'recorded'
          ? await applyRecording(payload, io, dependencies, join(scratch, 'tmp'))
          : await withSharedPause(payload, dependencies, (given) =>
              runAgent(payload, io, given, scratch, temp, memory),
            );
      const touched = listRepositoryChanges === null ? [] : await listRepositoryChanges();
      return { ...result, touched };
    } finally {
      await memory.close();
      await removeTempDirectories();
      releaseTemp();
    }
  };
}

type AgentOutcome = Omit<work.AgentResult, 'touched'>;

/**
 * In a run that waits for its provider, starts no agent that is paused, and begins or ends the
 * pause by the outcome of `start`.
 */
async function withSharedPause(
  { run, agent }: work.AgentPayload,
  dependencies: AgentActivityDependencies,
  start: (dependencies: AgentActivityDependencies) => Promise<AgentOutcome>,
): Promise<AgentOutcome> {
  const pauses = dependencies.pauses?.(run) ?? null;
  if (pauses === null) return start(dependencies);
  const before = pauses.read(agent);
  if (before !== null && Date.now() < before.until) {
    return notStarted({ kind: before.kind, message: before.message, pausedUntil: before.until });
  }

  // Only an attempt that started after the failure shows that it is over. The other runs need not
  // wait for its end.
  let isProbe = before !== null;
  const endPause = (): void => {
    if (isProbe) pauses.end(agent);
    isProbe = false;
  };
  const outcome = await start({
    ...dependencies,
    onUsage: async (payload, usage) => {
      if ((usage.tokens ?? 0) > 0) endPause();
      await dependencies.onUsage?.(payload, usage);
    },
  });

  const { provider, ended } = outcome;
  // A limit with a known reset needs no probes.
  if (provider === undefined || (provider.resetsAt ?? 0) > Date.now()) {
    if (ended !== 'signal') endPause();
    return outcome;
  }

  const message = dependencies.mask?.(provider.message) ?? provider.message;
  const pause = nextPause(pauses.read(agent) ?? before, { ...provider, message }, run, Date.now());
  pauses.write(agent, pause);
  return { ...outcome, provider: { ...provider, pausedUntil: pause.until } };
}

/**
 * Runs the agent program and builds its result. If the program cannot resume its earlier
 * conversation (`session`) because that no longer exists, it is started again with a new one.
 */
async function runAgent(
  payload: work.AgentPayload,
  io: ActivityIo,
  dependencies: AgentActivityDependencies,
  scratch: string,
  temp: string,
  memory: MemoryAccess,
): Promise<AgentOutcome> {
  const { agent } = payload;
  const preset = agent.kind === 'preset' ? presetForAgent(agent) : undefined;
  const images = new Map<string, Buffer>();
  for (const image of payload.images ?? []) images.set(image.name, await io.blobs.get(image));
  const modelSession = await openModelSession(payload, dependencies, scratch);
  const launch = await prepareLaunch(payload, dependencies, {
    scratch,
    temp,
    memory,
    images,
    modelSession,
  });

  const session = agent.resume.length === 0 ? null : payload.session;
  const before = readdirSync(payload.workspace);
  const firstLaunch = launch(session !== null);

  const { knownLimits } = dependencies;
  const resetsAt =
    knownLimits === undefined ? null : await knownReset(knownLimits, firstLaunch, Date.now());
  if (resetsAt !== null) {
    return notStarted({
      kind: 'usage-limit',
      message: 'an earlier attempt with this account was refused',
      resetsAt,
    });
  }

  const runFirst = (): Promise<AgentProcessOutcome> =>
    runMonitored(firstLaunch, payload, io, dependencies);
  let outcome = await (modelSession?.keepDuring(runFirst, dependencies.mask ?? String) ??
    runFirst());
  if (session !== null && preset !== undefined && sessionIsGone(outcome, preset)) {
    outcome = await runMonitored(launch(false), payload, io, dependencies);
  }

  await removeAgentFiles(payload.workspace, before, preset);
  const { result } = outcome;
  if (result.ended === 'not-started') {
    const hint = preset === undefined ? '' : `; install it: ${preset.install}`;
    throw new ActivityError(`agent ${agent.name} did not start: ${result.error}${hint}`, {
      retryable: false,
    });
  }
  const output = await io.blobs.put(Buffer.concat([result.stdout, result.stderr]));

  const error = result.ended === 'exit' ? findAgentError(agent, outcome) : null;
  let provider: work.ProviderRefusal | null = null;
  if (error !== null) {
    // Where a person is watching, an unreachable endpoint is more likely a wrong address, which
    // should fail soon.
    const waitsForProvider = dependencies.pauses?.(payload.run) != null;
    provider = classifyWithRemedy(error, payload, firstLaunch.env);
    if (waitsForProvider) provider ??= classifyUnreachable(error);
  }
  if (knownLimits !== undefined && provider?.resetsAt !== undefined) {
    await shareReset(knownLimits, firstLaunch, provider.resetsAt, Date.now());
  }

  let ended: AgentOutcome['ended'] = result.ended === 'cancelled' ? 'signal' : result.ended;
  if (outcome.over !== null) ended = 'over-limit';
  else if (outcome.looped) ended = 'loop';
  const described = describeOutcome(payload, outcome, { ended, output, error }, dependencies.mask);
  return provider === null ? described : { ...described, provider };
}

/** Builds the result of a program that ran. It is stored, so an unset field is left out. */
function describeOutcome(
  payload: work.AgentPayload,
  { result, usage, decisions, over }: AgentProcessOutcome,
  { ended, output, error }: Pick<AgentOutcome, 'ended' | 'output'> & { error: AgentError | null },
  mask: AgentActivityDependencies['mask'],
): AgentOutcome {
  const { tokens, cachedTokens, priceNote, model } = usage;

  // A command's output is its message.
  const isPlain = payload.agent.usage === 'none';
  const printed = result.stdout.toString('utf8');
  const stdout = isPlain ? decisions.finish(decisions.read(printed)) : withoutBlocks(printed);
  const message = decisions.finish(usage.said);
  const finalMessage = isPlain ? plainText(Buffer.from(stdout)) : message;
  const saidMax = payload.isAnswering ? TAIL_MAX : FINAL_MESSAGE_MAX;
  const said = lastChars(messageTail(finalMessage, saidMax), saidMax);

  return {
    exitCode: result.exitCode,
    ended,
    ...(over !== null && { over }),
    durationMs: result.durationMs,
    cost: usage.cost,
    ...(usage.isEstimate && { isEstimate: true }),
    ...(priceNote !== undefined && { priceNote }),
    tokens,
    ...(tokens !== null && cachedTokens !== undefined && { cachedTokens }),
    session: usage.session,
    ...(model !== undefined && { model }),
    tail: outputTail(result, stdout, isPlain ? '' : message, error),
    output,
    ...(said !== '' && { said }),
    ...(payload.role === undefined && { decisionRecord: decisions.record(mask) }),
    ...(error !== null && { cause: oneLine(error.message + stateHint(error.message, payload)) }),
  };
}

/** Returns null unless a later attempt could continue the conversation of this model agent. */
async function openModelSession(
  payload: work.AgentPayload,
  { sessions, privateState }: AgentActivityDependencies,
  scratch: string,
): Promise<StoredSession | null> {
  const { agent, role, run, session } = payload;
  const model = agent.kind === 'model' && role !== 'reviewer' ? parseModelArgv(agent.argv) : null;
  if (model === null || !resolveContextSettings(model).resume) return null;

  const directory = role === 'reproduction' ? privateState?.(payload) : sessions?.(run);
  return directory === undefined ? null : openStoredSession(directory, session, scratch);
}

/** The result for a program that is not started, because the provider would refuse it. */
function notStarted(provider: work.ProviderRefusal): AgentOutcome {
  const unused = { durationMs: 0, cost: 0, tokens: null, session: null, output: null };
  return { ...unused, exitCode: null, ended: 'exit', tail: provider.message, provider };
}

/** What the pi and Copilot CLIs print instead of an error event when they are not logged in. */
const NOT_LOGGED_IN = /^(?:Error: )?No (?:API key found|authentication information found)/;

/**
 * Returns the error that ended the program, if any. `isOwn` marks a message that is the program's
 * own, and not an error from the model provider.
 */
function findAgentError(
  { usage: format }: work.AgentSpec,
  { result: { exitCode, stderr }, usage: { error } }: AgentProcessOutcome,
): AgentError | null {
  const { exitsZeroOnError, exitError } = outputTraits(format);
  if (exitCode === 0) return exitsZeroOnError ? error : null;

  const lines = plainText(stderr).split('\n');
  const fromExitCode = exitError?.(exitCode, error, lines) ?? null;
  if (fromExitCode !== null) return fromExitCode;
  if (error !== null) return error;

  if (format !== 'none') {
    const loginLine = lines.find((line) => NOT_LOGGED_IN.test(line));
    if (loginLine !== undefined) return { message: loginLine, kind: 'login' };
    const errorLine = lines.findLast((line) => /^(?:error|fatal)\b/i.test(line));
    if (errorLine !== undefined) return { message: errorLine, isOwn: true };
  }
  const message = failureLine(lines.join('\n'));
  return message === null ? null : { message, isOwn: true };
}

/**
 * Returns a hint to append to a read-only file system error, or '' for other errors. The likely
 * cause is the full sandbox, which hides the state folders of known agents and makes most paths
 * outside HOME read-only.
 */
function stateHint(message: string, { agent, sandbox }: work.AgentPayload): string {
  const isRefused =
    /EROFS|read-only file system/i.test(message) && sandbox === 'full' && agent.kind !== 'model';
  if (!isRefused) return '';
  return ' (if the agent keeps its state there, list the folder under its state: key in skein.yaml)';
}

/** Classifies the error, and appends a suggested fix if it is a login error. */
function classifyWithRemedy(
  error: AgentError,
  payload: work.AgentPayload,
  env: Readonly<Record<string, string>>,
): work.ProviderRefusal | null {
  const refusal = classifyProviderError(error);
  if (refusal?.kind !== 'login') return refusal;
  const remedy = loginRemedy(error, payload, env);
  if (remedy === null) return refusal;
  return { ...refusal, message: oneLine(`${refusal.message.slice(0, 280)} (${remedy})`) };
}

/**
 * A login that works outside Skein fails inside it if a variable is not passed on, or if the
 * sandbox hides the credentials.
 */
function loginRemedy(
  { message, isCloudLogin }: AgentError,
  { agent, sandbox }: work.AgentPayload,
  env: Readonly<Record<string, string>>,
): string | null {
  const variable = /Missing environment variable: `(\w+)`/.exec(message)?.[1];
  if (variable !== undefined && !agent.passEnv.includes(variable)) {
    return `pass it with --pass-env ${variable}`;
  }

  const preset = presetForAgent(agent);
  if (preset === undefined || sandbox !== 'full') return null;
  const hasNoKey = preset.keys.every((key) => (env[key] ?? '') === '');
  if (preset.hiddenLoginRemedy !== undefined && process.platform === 'linux' && hasNoKey) {
    return preset.hiddenLoginRemedy;
  }

  const cloud = selectedCloud(preset, env);
  // The program's own settings can select a cloud too.
  const folders =
    cloud === null && isCloudLogin === true ? cloudFolders(message) : [cloud?.folder ?? []].flat();
  if (folders.length === 0) return null;
  const hidden = folders.length === 1 ? folders[0] : 'cloud credentials';
  return `the sandbox hides ${hidden} without --sandbox-read ${folders.join(' or ')}`;
}

/**
 * Runs a recorded agent: applies `<task>.<attempt>.patch`, or else `<task>.patch`, to the
 * workspace. The name for a reproduction is `<task>.reproduction`, for its correction
 * `<task>.correction`, and for its revision `<task>.revision`. This uses no tokens.
 */
async function applyRecording(
  payload: work.AgentPayload,
  io: ActivityIo,
  dependencies: AgentActivityDependencies,
  temp: string,
): Promise<AgentOutcome> {
  const directory = payload.agent.argv[1] ?? '';
  const name = payload.task.id.replaceAll(/[^\w.-]/g, '-') + recordingSuffix(payload);
  const attempt = payload.failures.length + 1;
  const noUsage = { cost: 0, tokens: null, session: null } as const;

  for (const file of [`${name}.${attempt}.patch`, `${name}.patch`]) {
    const path = join(directory, file);
    if ((await stat(path).catch(() => null))?.isFile() !== true) continue;
    const result = await io.exec(['git', 'apply', '--whitespace=nowarn', path], {
      cwd: payload.workspace,
      env: {
        ...(await dependencies.environment([], temp)),
        GIT_CONFIG_NOSYSTEM: '1',
        GIT_CONFIG_GLOBAL: '/dev/null',
      },
      timeoutMs: payload.agent.timeout,
      keepBytes: KEEP_BYTES,
      outputBytesMax: OUTPUT_BYTES_MAX,
      signal: io.signal,
    });
    if (result.ended === 'not-started') {
      throw new ActivityError(`git did not start: ${result.error}`, { retryable: false });
    }

    const said = result.stderr.toString('utf8').trim();
    const tail =
      result.exitCode === 0
        ? `played ${file}`
        : `${file} does not apply:\n${said}`.slice(0, TAIL_MAX);
    const ended = result.ended === 'cancelled' ? 'signal' : result.ended;
    return {
      ...noUsage,
      exitCode: result.exitCode,
      ended,
      durationMs: result.durationMs,
      tail,
      output: null,
    };
  }

  const tail = `no recording for task ${payload.task.id}: ${directory} has neither ${name}.${attempt}.patch nor ${name}.patch`;
  // An author need not correct anything.
  const isOptional = payload.isRevision || payload.isCorrection;
  return {
    ...noUsage,
    exitCode: isOptional ? 0 : 1,
    ended: 'exit',
    durationMs: 0,
    tail,
    output: null,
  };
}

function recordingSuffix({ role, isRevision, isCorrection }: work.AgentPayload): string {
  if (isRevision) return '.revision';
  if (isCorrection) return '.correction';
  return role === 'reproduction' ? '.reproduction' : '';
}

/**
 * Whether resuming failed because the session no longer exists, which the program reports with the
 * text `preset.resumeLost`. Returns false once anything was spent, because restarting would pay for
 * the same work twice.
 */
function sessionIsGone({ result, usage }: AgentProcessOutcome, preset: Preset): boolean {
  if (result.ended !== 'exit' || result.exitCode === 0 || preset.resumeLost === '') return false;
  if ((usage.cost ?? 0) > 0 || (usage.tokens ?? 0) > 0) return false;
  const printed = `${result.stdout.toString('utf8')}\n${result.stderr.toString('utf8')}`;
  return printed.includes(preset.resumeLost);
}

/**
 * Removes files that the agent program created for its own use at the workspace root.
 * `preset.litter` lists the prefixes of their names. The entries in `before` existed already, and
 * are kept.
 */
async function removeAgentFiles(
  workspace: string,
  before: readonly string[],
  preset: Preset | undefined,
): Promise<void> {
  if (preset?.litter === undefined) return;
  for (const name of await readdir(workspace).catch(() => [])) {
    const isAgentFile = preset.litter.some((prefix) => name.startsWith(prefix));
    if (isAgentFile && !before.includes(name)) {
      await rm(join(workspace, name), { recursive: true, force: true });
    }
  }
}

function outputTail(
  result: ExecResult,
  stdout: string,
  message: string,
  error: AgentError | null,
): string {
  const stderr = withoutBlocks(result.stderr.toString('utf8'));
  const messages = [message, error?.message ?? ''].join('\n').trim();
  const said = messages !== '' ? messages : stdout.trim();
  if (result.exitCode === 0 || stderr === '') return lastChars(said, TAIL_MAX);
  return `${lastChars(said, TAIL_MAX / 2)}\n${lastChars(stderr, TAIL_MAX / 2)}`.trim();
}

/**
 * Returns the last `length` characters. The UTF-8 round trip replaces a split surrogate pair, which
 * a record cannot store.
 */
function lastChars(text: string, length: number): string {
  return Buffer.from(text.slice(-length)).toString();
}

function plainText(output: Buffer): string {
  return stripVTControlCharacters(output.subarray(-4 * TAIL_MAX).toString('utf8')).trim();
}

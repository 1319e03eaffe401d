/**
 * Prepares the launch of an agent process: its arguments, environment, stdin and sandbox
 * permissions. "Session" here means the agent's conversation, which a later attempt can resume.
 *
 * `agent.kind` says what is started:
 *   `preset`   An agent CLI, such as Claude Code, for which Skein has a built-in configuration.
 *   `model`    Skein's own program, which calls a model API.
 *   `acp`      A program that speaks the Agent Client Protocol.
 *   any other  The user's own command.
 */
import { randomUUID } from 'node:crypto';
import { existsSync, lstatSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { dirname, isAbsolute, join } from 'node:path';
import type { work } from '../../contracts/index.ts';
import type { Sandbox } from '../../../../runtime/embedded/exec.ts';
import { localRegistryPorts } from '../../workspace/io/environment/credentials.ts';
import { claimsFromStart } from './task-directory.ts';
import { serializeAcpJob, acpClientCommand, acpReadablePaths } from './acp/agent.ts';
import { copyAttachments } from './attachments.ts';
import { settingNames } from './agent-variables.ts';
import {
  expandCommand,
  type CommandValues,
  failureText,
  filesText,
  fitsArgument,
  planText,
  promptText,
  RESUME_NOTE,
  taskText,
  commandVariables,
} from './command.ts';
import { mcpExtensionText, memoriesText, type MemoryAccess } from './memory/access.ts';
import { parseModelArgv, modelAgentCommand, installationPaths } from './model/model-config.ts';
import type { ModelJob } from './model/main.ts';
import type { SessionJob } from './model/session.ts';
import type { StoredSession } from './model/stored-sessions.ts';
import type { AgentActivityDependencies, Briefing } from './activity-dependencies.ts';
import { modelServerPorts } from './model-servers.ts';
import { pictureInstructions } from './picture-prompt.ts';
import { withRunnableChecks } from './runnable-checks.ts';
import { reproductionPrompt } from './reproduction-prompt.ts';
import { interactiveCommand, presetCommand } from './presets/preset-command.ts';
import {
  type Preset,
  presetForAgent,
  presetInShellCommand,
  PRESETS,
} from './presets/preset-table.ts';
import { resolveStatePath, preparePrivateState, prepareState } from './state-folders.ts';
import { findUndeclaredLogins } from './undeclared-logins.ts';
import type { Launch } from './prepared-launch.ts';
import { agentPricing } from './cost/agent-pricing.ts';

// The credits that a task marked `critical` bids to skip the queue of Skein's model proxy,
// `skein models serve`. This is a quarter of what a client usually has.
const CRITICAL_BID = '25';

/** What the activity has set up for one attempt. */
export interface AttemptResources {
  readonly scratch: string;
  readonly temp: string;
  readonly memory: MemoryAccess;
  readonly images: ReadonlyMap<string, Buffer>;
  readonly modelSession: StoredSession | null;
}

/**
 * Writes the task file, a JSON description of the task, into `scratch`. Creates the folders in
 * which the agent program keeps its own state, such as logins and sessions. Returns a function that
 * builds the `Launch` for a new or a resumed session.
 */
export async function prepareLaunch(
  payload: work.AgentPayload,
  dependencies: AgentActivityDependencies,
  { scratch, temp, memory, images, modelSession }: AttemptResources,
): Promise<(isResuming: boolean) => Launch> {
  const { agent, workspace } = payload;
  const preset = presetForAgent(agent) ?? presetInShellCommand(agent);

  // The copies are in the temporary directory, whose path is the same in a resumed session.
  const attachments = join(temp, 'attachments');
  const ability = attachmentAbility(agent, preset);
  const attached = await copyAttachments(payload.attachments, attachments, ability, images);
  const fullValues = commandValues(
    withRunnableChecks(payload),
    dependencies,
    scratch,
    memoriesText(memory.memories),
    attached.text,
    payload.role === undefined ? pictureInstructions(payload) : '',
  );
  const values = spillLongValues(fullValues);
  const taskFile = join(scratch, 'task.json');
  writeFileSync(taskFile, taskFileText(payload, dependencies, memory));

  const settings = agent.network ? settingNames(preset, process.env) : [];
  const baseEnv = await dependencies.environment(
    [...agent.passEnv, ...settings],
    join(scratch, 'tmp'),
  );
  const state = await prepareState(preset, baseEnv, payload);
  // The conversation of a reproduction's author contains the tests, and the fixing agent can read
  // the program's state folder.
  const needsPrivateState = payload.role === 'reproduction' && payload.sandbox === 'full';
  const privateState = needsPrivateState ? dependencies.privateState?.(payload) : undefined;
  let privateFolders: string[] = [];
  if (privateState !== undefined && preset !== undefined) {
    privateFolders = await preparePrivateState(preset, baseEnv, privateState);
  }

  const env: Record<string, string> = {
    ...baseEnv,
    ...presetDirectories(temp, join(scratch, 'tmp', 'cache')),
    ...state.env,
    ...memoryVariables(memory, preset),
    TMPDIR: temp,
    TMP: temp,
    TEMP: temp,
    SKEIN_TASK_FILE: taskFile,
    SKEIN_WORKSPACE: workspace,
  };
  if (attached.paths.length > 0) env['SKEIN_ATTACHMENTS'] = attachments;

  const hidden = payload.sandbox === 'full' ? ((await dependencies.hidden?.()) ?? []) : [];
  const readable = programPaths(agent, preset, baseEnv);
  if (hidden.length > 0) readable.unshift(dirname(workspace));
  const ports: number[] = [];
  if (agent.network) {
    ports.push(...modelServerPorts(agent, preset, baseEnv, payload.repository));
    ports.push(...localRegistryPorts(baseEnv, payload.repository));
  }
  const sandbox: Sandbox = {
    mode: payload.sandbox,
    writable: [workspace, scratch, temp, ...state.writable],
    network: agent.network,
    ports,
    readable: readable.length === 0 ? undefined : readable,
    hidden: hidden.length === 0 ? undefined : hidden,
    // Paths inside `writable` whose changes the full sandbox discards.
    preserved: state.preserved,
    privateState,
    privateFile: agent.kind === 'preset' ? memoryExtension(memory, preset, env) : undefined,
    home: baseEnv.HOME ?? homedir(),
  };

  const briefing = (await dependencies.briefing?.(payload)) ?? { prefix: '', delta: '' };

  // No preset says where this program keeps its login, so look for login files that it may need to
  // refresh.
  const mayHaveUnknownLogin =
    preset === undefined && agent.kind !== 'model' && payload.sandbox === 'full';
  const loginFolders = mayHaveUnknownLogin
    ? findUndeclaredLogins(agent.argv, baseEnv, state.writable)
    : [];
  const logins = [
    ...state.logins,
    ...loginFolders.flatMap(({ path, files }) => files.map((file) => join(path, file))),
  ];

  const account = {
    settings: [
      ...agent.argv,
      ...[...agent.passEnv, ...settings].map((name) => `${name}=${baseEnv[name] ?? ''}`),
    ],
    hasVariables: agent.passEnv.some((name) => (baseEnv[name] ?? '') !== ''),
  };
  let journal: Launch['journal'] = null;
  if (preset?.journal !== undefined) {
    const folders = [...privateFolders, resolveStatePath(preset.state[0]!, env)];
    journal = { folders, pattern: preset.journal };
  }
  const common = {
    env,
    sandbox,
    account,
    logins,
    lockedLogins: state.lockedLogins,
    loginFolders,
    journal,
  };

  return (isResuming) => {
    if (dependencies.interactive !== undefined) {
      const isPreset = agent.kind === 'preset' && preset !== undefined;
      const command = isPreset ? interactiveCommand(preset, agent, payload.sandbox) : agent.argv;
      const session = command.some((word) => word.includes('{session}')) ? randomUUID() : undefined;
      const argv = expandCommand(command, { ...values, session: session ?? values.session });
      return dependencies.interactive({ ...common, session, argv }, payload);
    }

    if (agent.kind === 'model') {
      const session =
        modelSession &&
        sessionJob(payload, modelSession.file, fullValues.prompt, [attached.text, briefing.delta]);
      const stdinAndEnv = modelInput(payload, fullValues.prompt, briefing, env, session);
      return {
        ...common,
        argv: modelAgentCommand(agent.argv),
        ...stdinAndEnv,
        session: modelSession?.id,
      };
    }

    if (agent.kind === 'acp') {
      return {
        ...common,
        argv: acpClientCommand(agent.argv),
        stdin: serializeAcpJob(payload, fullValues.prompt),
      };
    }

    // The user's own command also gets the placeholder values as environment variables. A preset,
    // below, gets them only as arguments.
    if (agent.kind !== 'preset' || preset === undefined) {
      const argv = expandCommand(isResuming ? withResume(agent) : agent.argv, values);
      return { ...common, argv, env: { ...env, ...commandVariables(values) } };
    }

    const { message, longMessage = [] } = preset;
    const promptArguments = fitsArgument(fullValues.prompt) ? message : longMessage;
    const session = isResuming || preset.newSession === undefined ? values.session : randomUUID();
    const command = presetCommand(preset, agent, {
      message: promptArguments,
      sandbox: payload.sandbox,
      isResuming,
      isRepository: existsSync(join(workspace, '.git')),
      usd: values.usd,
      // A program with a `fileFlag` cannot open files itself.
      files: preset.fileFlag === undefined ? [] : existingClaimedFiles(payload),
      attachments: attached.paths,
      env,
    });
    const presetEnv = { ...command.env, ...env };
    const hasPromptPlaceholder = promptArguments.some((word) => word.includes('{'));
    return {
      ...common,
      argv: expandCommand(command.argv, { ...values, session }),
      env: preset.countableEnvironment?.(presetEnv) ?? presetEnv,
      stdin: hasPromptPlaceholder ? undefined : fullValues.prompt,
      session: preset.newSession === undefined ? undefined : session,
      stopSignal: preset.stopSignal,
    };
  };
}

function attachmentAbility(
  { kind }: work.AgentSpec,
  preset: Preset | undefined,
): 'text' | 'inline' | 'any' {
  if (kind === 'model') return 'text';
  return kind === 'preset' && preset?.readFlag !== undefined ? 'inline' : 'any';
}

function taskFileText(
  payload: work.AgentPayload,
  dependencies: AgentActivityDependencies,
  { memories }: MemoryAccess,
): string {
  const { id, title, text, plan, claims, checks, goal, input, directory, startedIn } = payload.task;
  const probeOutputDirectory = dependencies.shared?.(payload.run) ?? null;
  const description = {
    id,
    title,
    text,
    plan,
    claims,
    checks,
    goal,
    input,
    directory,
    startedIn,
    shared: probeOutputDirectory,
    failures: payload.failures,
    conversation: payload.conversation,
    memories: memories.length === 0 ? undefined : memories,
    ...payload.dependencies,
    earlierAttempts: payload.earlier?.attempts,
    earlierAttemptsOmitted: payload.earlier?.omitted,
  };
  return JSON.stringify(description, null, 2);
}

/**
 * The memory tools are offered through an MCP server. Claude Code refuses to start with additional
 * MCP servers if an administrator manages its server list. The MCP configuration is therefore left
 * out if one of the `managedSettings` files exists.
 */
function memoryVariables(memory: MemoryAccess, preset: Preset | undefined): Launch['env'] {
  const isManaged = preset?.managedSettings?.some((path) => existsSync(path)) === true;
  if (!isManaged) return memory.env;
  const { SKEIN_MCP_CONFIG: _config, ...withoutConfig } = memory.env;
  return withoutConfig;
}

/**
 * Gemini CLI gets the memory server as an extension: a file in its state folder that only this
 * sandbox sees.
 */
function memoryExtension(
  memory: MemoryAccess,
  preset: Preset | undefined,
  env: Launch['env'],
): Sandbox['privateFile'] {
  const mcpCommand = memory.env['SKEIN_MCP_COMMAND'];
  if (mcpCommand === undefined || preset?.mcpExtension === undefined) return undefined;
  return {
    path: join(resolveStatePath(preset.state[0]!, env), preset.mcpExtension),
    text: mcpExtensionText(mcpCommand),
  };
}

/** Returns the paths that the sandbox must leave visible for the agent's program to start. */
function programPaths(
  { kind, argv }: work.AgentSpec,
  preset: Preset | undefined,
  env: Launch['env'],
): string[] {
  const paths: string[] = [];
  if (kind === 'model') paths.push(...installationPaths());
  if (kind === 'acp') paths.push(...acpReadablePaths(argv));
  for (const path of preset?.readable ?? []) paths.push(resolveStatePath({ paths: [path] }, env));
  return paths;
}

/**
 * Returns the values of the placeholders in an agent's command, such as `{prompt}`. The budget is
 * converted from micro-USD to dollars.
 */
function commandValues(
  payload: work.AgentPayload,
  dependencies: AgentActivityDependencies,
  scratch: string,
  memories: string,
  attachments: string,
  pictures: string,
): CommandValues {
  const { task, budget, failures, role } = payload;
  const failure = payload.isCorrection ? failures.join('\n\n') : failureText(failures);

  // An agent with a role gets its instructions in place of the task too, because its command may
  // pass only `{task}`.
  let rolePrompt: string | null = null;
  if (role === 'reviewer') rolePrompt = task.text;
  else if (role !== undefined) rolePrompt = reproductionPrompt(payload, failure);

  const conversationText = payload.conversation === undefined ? '' : `\n\n${payload.conversation}`;
  const instructions = (): string =>
    dependencies.prompt?.(task, failure) ?? promptText(task, failure, payload);
  // A reviewer's prompt must end with the required verdict format, so the memories and attachments
  // go first.
  const withContext = (text: string, ...context: string[]): string => {
    const parts = rolePrompt === null ? [text, ...context] : [...context, text];
    return parts.filter((part) => part !== '').join('\n\n') + conversationText;
  };

  return {
    task: withContext(rolePrompt ?? taskText(task), planText(task), attachments),
    files: role === 'reproduction' ? '' : filesText({ ...task, claims: claimsFromStart(payload) }),
    failure,
    workspace: payload.workspace,
    session: payload.session ?? '',
    prompt: withContext(
      rolePrompt ?? instructions(),
      planText(task),
      pictures,
      memories,
      attachments,
    ),
    scratch,
    usd: budget === null ? '' : (Math.floor(budget / 1e4) / 100).toFixed(2),
  };
}

/** Every agent gets those of all presets, because a user's script may start any of the programs. */
function presetDirectories(temp: string, cache: string): Record<string, string> {
  const variables = PRESETS.flatMap(({ directories = {} }) => Object.entries(directories));
  return Object.fromEntries(
    variables.map(([name, path]) => [
      name,
      path.replace('{temp}', () => temp).replace('{cache}', () => cache),
    ]),
  );
}

/**
 * A value that is too long for an argument is written to a file, and replaced by a sentence that
 * names the file.
 */
function spillLongValues(values: CommandValues): CommandValues {
  const fitted = { ...values };
  for (const name of ['task', 'files', 'prompt'] as const) {
    if (fitsArgument(values[name])) continue;
    const path = join(values.scratch, `${name}.md`);
    writeFileSync(path, values[name]);
    fitted[name] =
      `This text is too long for a command line. Read all of it in the file ${path} and follow it.`;
  }
  return fitted;
}

/**
 * Returns the command of a custom agent with its `resume` arguments added. They go before the
 * prompt, which may be a positional argument.
 */
function withResume({ argv, resume }: work.AgentSpec): string[] {
  const at = argv.findIndex(
    (argument) => argument.includes('{prompt}') || argument.includes('{task}'),
  );
  return argv.toSpliced(at < 0 ? argv.length : at, 0, ...resume);
}

/** Returns the claims that name an existing file, relative to the start directory. */
function existingClaimedFiles(payload: work.AgentPayload): string[] {
  const { workspace, task } = payload;
  return claimsFromStart(payload).filter((_, i) => isFileIn(workspace, task.claims[i]!));
}

function isFileIn(workspace: string, claim: string): boolean {
  try {
    return (
      !isAbsolute(claim) &&
      !claim.split('/').includes('..') &&
      lstatSync(join(workspace, claim)).isFile()
    );
  } catch {
    return false; // the claim is a glob, or a file that the task will create
  }
}

/** `context` has the texts that the prompt has besides those of the payload. */
function sessionJob(
  payload: work.AgentPayload,
  file: string,
  prompt: string,
  context: readonly string[],
): SessionJob {
  const { task, role, failures, continues, conversation = '' } = payload;
  // The instructions for a reproduction differ from one attempt to the next.
  if (role !== undefined) return { file, task: task.id, failures: [], news: [prompt] };

  const rejections = failures.map(
    (failure) => `Your change was rejected. Correct it.\n\n${failureText([failure])}`,
  );
  return {
    file,
    task: task.id,
    failures: rejections,
    news: [...context, continues === true ? RESUME_NOTE : '', conversation],
  };
}

/**
 * Builds the stdin and environment of a model agent. `prefix` and `delta` describe the repository:
 * `prefix` goes before the task in the prompt, and `delta` after it. The API key is moved from the
 * environment to stdin, because every child process could read it from the environment.
 */
function modelInput(
  { agent, budget, repository, role, task, checks = [], checksOmitted }: work.AgentPayload,
  taskPrompt: string,
  { prefix, delta }: Briefing,
  baseEnv: Readonly<Record<string, string>>,
  session: SessionJob | null,
): Pick<Launch, 'env' | 'stdin'> {
  const model = parseModelArgv(agent.argv);
  const { [model?.keyFrom ?? '']: key = '', ...env } = baseEnv;
  const ownChecks =
    role === 'reproduction' ? [] : task.checks.map((command) => ({ command, directory: '' }));
  const prompt = delta === '' ? taskPrompt : `${taskPrompt}\n\n${delta}`;

  // `skein models serve` uses these headers to divide its KV cache among clients.
  const headers: Record<string, string> = { 'x-skein-client': encodeURIComponent(agent.name) };
  if (task.critical === true) headers['x-skein-bid'] = CRITICAL_BID;

  const job: ModelJob = {
    prompt,
    prefix,
    headers,
    key,
    budget,
    pricing: agent.attemptPrice === null ? agentPricing(agent, env) : undefined,
    timeoutMs: agent.timeout,
    checks: [...checks, ...ownChecks],
    checksOmitted,
    project: repository,
    session: session ?? undefined,
  };
  return { env, stdin: JSON.stringify(job) };
}

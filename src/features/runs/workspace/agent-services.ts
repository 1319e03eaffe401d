/**
 * Gives an agent's program its own services, and tells the agent of them. A model agent's commands
 * get theirs one by one.
 *
 * Without a sandbox, an agent shares the machine's network. If its application has a fixed port,
 * the agent then runs only while no server of the user's listens there.
 */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { parseEnv } from 'node:util';
import type { work } from '../contracts/index.ts';
import {
  type ActivityFunction,
  type Exec,
  hasOwnLoopback,
} from '../../../runtime/embedded/index.ts';
import {
  agentJob,
  agentServicesText,
  findExposedServer,
  readRegularFile,
  withJob,
} from '../checks/io/index.ts';

type AgentActivity = ActivityFunction<work.AgentPayload, work.AgentResult>;
type Project = NonNullable<work.AgentPayload['services']>;

/** Shorter than a database takes to start. */
const PROBE_MS = 200;

export function withAgentServices(runAgent: AgentActivity): AgentActivity {
  return async (payload, io) => {
    const job = await programJob(payload);
    if (job === undefined) return runAgent(payload, io);
    const project = payload.services!;
    const isUnconfined = payload.sandbox === 'none';
    const exposed = isUnconfined ? await findExposedServer(project) : undefined;
    if (exposed !== undefined) return notStarted(exposed.what);

    const ended = new AbortController();
    const serverFound = isUnconfined
      ? watchForServer(project, ended.signal)
      : new AbortController().signal;
    const withServices = withJob(
      io.exec,
      { ...job, before: [] },
      { root: payload.workspace, isOptional: true },
    );
    const exec: Exec = (argv, options) =>
      withServices(argv, {
        ...options,
        signal: AbortSignal.any([options.signal ?? io.signal, serverFound]),
      });
    try {
      const servicesText = agentServicesText(
        job,
        await hasOwnLoopback({ mode: payload.sandbox, network: payload.agent.network }),
      );
      const result = await runAgent({ ...payload, servicesText }, { ...io, exec });
      return serverFound.aborted && result.ended === 'signal'
        ? { ...result, exposedServer: String(serverFound.reason) }
        : result;
    } finally {
      ended.abort();
    }
  };
}

/** A goal's own program runs no application. */
async function programJob({
  agent,
  services,
  workspace,
}: work.AgentPayload): Promise<work.CheckJob | undefined> {
  if (
    agent.kind === 'model' ||
    agent.kind === 'recorded' ||
    agent.only !== null ||
    services === undefined
  ) {
    return undefined;
  }
  return agentJob(services, parseEnv((await readRegularFile(join(workspace, '.env'))) ?? ''));
}

/** Returns a signal that aborts, with the explanation, once a server of the user's is exposed. */
function watchForServer(project: Project, ended: AbortSignal): AbortSignal {
  const found = new AbortController();
  const watch = async (): Promise<void> => {
    while (!found.signal.aborted) {
      await sleep(PROBE_MS, undefined, { signal: ended });
      const exposed = await findExposedServer(project);
      if (exposed !== undefined) found.abort(exposed.what);
    }
  };
  watch().catch(
    (error: unknown) =>
      ended.aborted || found.abort(`a port could not be probed: ${String(error)}`),
  );
  return found.signal;
}

function notStarted(exposedServer: string): work.AgentResult {
  const unused = { durationMs: 0, cost: 0, tokens: null, session: null, output: null, touched: [] };
  return { ...unused, exitCode: null, ended: 'signal', tail: exposedServer, exposedServer };
}

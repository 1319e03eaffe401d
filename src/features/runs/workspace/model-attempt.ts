/**
 * What the run does for a model agent's process. That process has the network and the provider's
 * key, so it runs no code of the repository: it sends its `check` and `shell` calls through a
 * socket, and they run here, in the sandbox of a check.
 */
import { mkdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { stripVTControlCharacters } from 'node:util';
import type { work } from '../contracts/index.ts';
import { serveControl } from '../../../runtime/embedded/control/server.ts';
import type { Exec, ExecOptions, ExecResult } from '../../../runtime/embedded/exec.ts';
import type { ActivityIo } from '../../../runtime/embedded/index.ts';
import type { ModelJob } from '../agents/io/model/main.ts';
import { parseModelArgv } from '../agents/io/model/model-config.ts';
import { Seats } from '../agents/io/model/slot-cache.ts';
import type { Command, ToolOutput } from '../agents/io/model/tools.ts';
import type { WorkTableOptions } from '../activity-options.ts';
import { agentJob, runInCheckout, withServices } from '../checks/io/index.ts';
import { resolveGrants } from './access.ts';
import { attemptDependencies } from './prepared-workspace.ts';

const OUTPUT_BYTES_KEPT = 256 * 1024;

const seatsByServer = new Map<string | null, Seats>();

/** Wraps the `io` of an attempt. That of any other kind of agent is returned unchanged. */
export function servingModel(
  run: WorkTableOptions,
  payload: work.AgentPayload,
  io: ActivityIo,
): ActivityIo {
  const model = payload.agent.kind === 'model' ? parseModelArgv(payload.agent.argv) : null;
  if (model === null) return io;
  const seats = seatsByServer.get(model.baseUrl) ?? new Seats();
  seatsByServer.set(model.baseUrl, seats);
  const passEnv = [...run.passEnv, ...payload.agent.passEnv].filter(
    (name) => name !== model.keyFrom,
  );

  const exec: Exec = async (argv, options) => {
    const temp = options.env['TMPDIR']!;
    const ended = new AbortController();
    const commandIo = {
      ...io,
      exec: asPartOf(options, io.exec),
      signal: AbortSignal.any([io.signal, ended.signal]),
    };
    let running: Promise<ToolOutput> | undefined;
    const server =
      payload.sandbox === 'full'
        ? await serveControl(join(temp, 'commands.sock'), async (request) => {
            running = runCommand(
              request['command'] as Command,
              join(temp, 'run'),
              { ...run, passEnv },
              payload,
              commandIo,
            );
            return { ok: true, output: await running };
          })
        : undefined;

    const seat = seats.take();
    try {
      const job: ModelJob = {
        ...(JSON.parse(options.stdin!) as ModelJob),
        seat,
        commandSocket: server?.path,
      };
      // Starting outside the clone leaves its dependencies unmounted. Only one program at a time
      // may mount them.
      return await io.exec(argv, { ...options, cwd: temp, stdin: JSON.stringify(job) });
    } finally {
      seats.release(seat);
      ended.abort();
      await Promise.allSettled([server?.close(), running]);
    }
  };
  return { ...io, exec };
}

/**
 * A command counts toward the limits of its agent, and sees nothing that is hidden from the agent.
 */
function asPartOf({ accounts = [], sandbox: agent, env }: ExecOptions, exec: Exec): Exec {
  return (argv, options) => {
    const own = options.sandbox!;
    const readable = [own.readable, agent?.readable, env['SKEIN_ATTACHMENTS']].flatMap(
      (paths) => paths ?? [],
    );
    const sandbox = { ...own, readable, hidden: agent?.hidden ?? [] };
    return exec(argv, { ...options, accounts, sandbox, keepBytes: OUTPUT_BYTES_KEPT });
  };
}

async function runCommand(
  { command, directory, timeoutMs }: Command,
  temp: string,
  { places, access, passEnv }: WorkTableOptions,
  { workspace, repository, agent, services }: work.AgentPayload,
  { exec, signal, blobs }: ActivityIo,
): Promise<ToolOutput> {
  await mkdir(temp, { recursive: true });
  const checkout = {
    directory: workspace,
    source: repository,
    temp,
    ...(await attemptDependencies(dirname(workspace))),
  };
  const options = {
    exec,
    signal,
    blobs,
    passEnv,
    sandbox: 'full',
    env: process.env,
    job: services && agentJob(services),
  } as const;
  const { ports, sockets } = resolveGrants(access, repository);

  const result = await withServices(places, [...ports.map(String), ...sockets], signal, () =>
    runInCheckout(
      `exec 2>&1\n${command}`,
      directory,
      checkout,
      options,
      timeoutMs ?? agent.timeout,
    ),
  );
  const output = stripVTControlCharacters(Buffer.concat([result.stdout, result.stderr]).toString());
  // The model's tools take relative paths.
  return {
    ok: result.ended === 'exit' && result.exitCode === 0,
    text: `${output.replaceAll(`file://${workspace}/`, '').trimEnd()}\n[${formatEnd(result)}]`,
  };
}

function formatEnd({ ended, exitCode, error, durationMs }: ExecResult): string {
  return ended === 'exit'
    ? `exit code ${exitCode}`
    : `${error || ended} after ${Math.round(durationMs / 1000)} s`;
}

/**
 * The Agent2Agent (A2A) server: the agent card (the document that describes the server to clients),
 * bearer authentication and the JSON-RPC endpoint. Each A2A task becomes either a run in a
 * repository or a message to a fleet, depending on the options.
 */
import type { IncomingMessage, ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { AgentCard } from '@a2a-js/sdk';
import type { A2ARequestHandler } from '@a2a-js/sdk/server';
import { getRequestListener, type HttpBindings } from '@hono/node-server';
import { Hono } from 'hono';
import type { MessageClient } from '../../features/fleet/index.ts';
import { createGuardedServer, openSurfaceRecords, type Outcome } from '../../platform/index.ts';
import { Calls } from '../shared/calls.ts';
import { formatAuthority, hasToken } from '../shared/token.ts';
import { fleetHandler, fleetSkills } from './fleet-tasks.ts';
import { jsonRpcEndpoint, refusal } from './json-rpc.ts';
import { DurableTaskStore, RunExecutor } from './run-executor.ts';

interface RunOptions {
  readonly repository: string;
  readonly cwd: string;
  /** The command-line flags that are passed to every `skein run`. */
  readonly runFlags: readonly string[];
}

export type A2aOptions = (RunOptions | { readonly fleet: MessageClient }) & {
  readonly version: string;
  readonly host: string;
  readonly port: number;
  /** The URL in the agent card; null for the listening address. */
  readonly publicUrl: string | null;
  readonly token: string;
};

type Sdk = NonNullable<Awaited<ReturnType<typeof loadSdk>>>;

/**
 * Executes the A2A tasks. `start` resumes those that an earlier process left unfinished, and
 * returns their number.
 */
interface Backend {
  readonly handler: A2ARequestHandler;
  start(): Promise<number>;
  close(): Promise<void>;
}

export interface A2aServer {
  readonly url: string;
  /** The number of unfinished tasks that were recovered from an earlier process. */
  readonly waiting: number;
  /** Stops the current run. Unfinished tasks stay on disk for the next process. */
  close(): Promise<void>;
}

export async function serveA2a(options: A2aOptions): Promise<Outcome<A2aServer>> {
  const { host, port, publicUrl, token } = options;
  const sdk = await loadSdk();
  if (sdk === null) {
    const what = 'skein a2a needs the package @a2a-js/sdk, which is not installed';
    return {
      ok: false,
      problem: { kind: 'missing', what, details: [], next: 'npm install @a2a-js/sdk@1' },
    };
  }
  const card = {
    ...agentCard(options.version),
    ...('fleet' in options ? fleetCard(options.fleet) : {}),
  };
  const backend: Outcome<Backend> =
    'fleet' in options
      ? {
          ok: true,
          value: {
            handler: fleetHandler(sdk, options.fleet, card),
            start: async () => 0,
            close: async () => {},
          },
        }
      : await openRunBackend(sdk, options, card);
  if (!backend.ok) return backend;
  const app = new Hono<{ Bindings: HttpBindings }>();
  const isAuthenticated = ({ headers }: IncomingMessage): boolean => hasToken(headers, token);
  const answer = getRequestListener((request, env) => app.fetch(request, env), {
    overrideGlobalObjects: false,
  });
  const server = createGuardedServer({ host, publicUrl, isAuthenticated, refuse }, answer).listen(
    port,
    host,
  );
  const failure = await new Promise<Error | undefined>((resolve) =>
    server.once('listening', resolve).once('error', resolve),
  );
  if (failure !== undefined) {
    await backend.value.close();
    const what = `cannot listen on ${formatAuthority(host, port)}: ${failure.message}`;
    return {
      ok: false,
      problem: { kind: 'missing', what, details: [], next: 'choose another port with --listen' },
    };
  }
  const url = `http://${formatAuthority(host, (server.address() as AddressInfo).port)}/`;
  // Serves the agent card, without authentication. It is serialized here, because the SDK's own
  // handler sends the card's in-memory form, which strict clients reject.
  app.get('/.well-known/agent-card.json', (http) => {
    const advertised = publicUrl ?? (isUnspecified(url) ? reachedAt(http.env.incoming) : url);
    const supportedInterfaces = [{ ...card.supportedInterfaces[0]!, url: advertised }];
    return http.json(sdk.AgentCard.toJSON({ ...card, supportedInterfaces }) as object);
  });
  app.use(async (http, next) =>
    isAuthenticated(http.env.incoming)
      ? next()
      : http.body(null, 401, { 'WWW-Authenticate': 'Bearer' }),
  );
  app.onError((_, http) => http.json(refusal(500, 'internal error'), 500));
  const restored = backend.value.start();
  const call = jsonRpcEndpoint(sdk, backend.value.handler);
  app.post('/', async (http) => {
    await restored;
    return call(http);
  });
  const waiting = await restored;
  const close = async (): Promise<void> => {
    server.close();
    server.closeAllConnections();
    await backend.value.close();
  };
  return { ok: true, value: { url, waiting, close } };
}

/** Whether the host of a URL means "every interface", which no client can connect to. */
export function isUnspecified(url: string): boolean {
  return ['0.0.0.0', '[::]'].includes(URL.parse(url)?.hostname ?? '0.0.0.0');
}

/** The address by which this client has reached a server that listens on every interface. */
export function reachedAt({ headers, socket }: IncomingMessage): string {
  const named = `http://${headers.host ?? '0.0.0.0'}/`;
  return isUnspecified(named)
    ? `http://${formatAuthority(socket.localAddress!, socket.localPort!)}/`
    : `${new URL(named).origin}/`;
}

/**
 * Creates the backend that executes tasks as runs, and stores them so that they survive a restart.
 */
async function openRunBackend(
  sdk: Sdk,
  { repository, cwd, runFlags }: RunOptions,
  card: AgentCard,
): Promise<Outcome<Backend>> {
  const records = await openSurfaceRecords(repository, 'a2a');
  if (!records.ok) return records;
  // `Calls` starts `skein` commands as child processes.
  const calls = new Calls(cwd, { isForClient: true });
  const tasks = new DurableTaskStore(records.value, sdk);
  const buses = new sdk.DefaultExecutionEventBusManager();
  const executor = new RunExecutor({ sdk, calls, flags: runFlags, tasks, buses });
  const close = async (): Promise<void> => {
    executor.end();
    await calls.end();
    await records.value.close();
  };
  return {
    ok: true,
    value: {
      handler: new sdk.DefaultRequestHandler(card, tasks, executor, buses),
      start: () => executor.restore(),
      close,
    },
  };
}

function refuse(response: ServerResponse, status: number, message: string): void {
  response
    .writeHead(status, { 'content-type': 'application/json' })
    .end(JSON.stringify(refusal(status, message)));
}

async function loadSdk() {
  try {
    const [core, errors, server] = await Promise.all([
      import('@a2a-js/sdk'),
      import('@a2a-js/sdk/errors'),
      import('@a2a-js/sdk/server'),
    ]);
    return { ...core, ...errors, ...server };
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ERR_MODULE_NOT_FOUND') throw error;
    return null;
  }
}

function fleetCard(fleet: MessageClient): Partial<AgentCard> {
  return {
    name: fleet.fleet,
    description: `The agents of the Skein fleet ${fleet.fleet}. Its policy may reject a task, or hold it until a person approves it.`,
    defaultInputModes: ['application/json'],
    defaultOutputModes: ['application/json'],
    skills: fleetSkills(fleet),
  };
}

/** The agent card for runs. Its URL is filled in for each request. */
function agentCard(version: string): AgentCard {
  const modes = { inputModes: ['text/plain'], outputModes: ['text/x-patch', 'application/json'] };
  return {
    name: 'Skein',
    description:
      'Makes changes to one repository. Agents work on each task in private clones, and only changes that pass the checks of the repository are returned.',
    supportedInterfaces: [
      { url: '', protocolBinding: 'JSONRPC', tenant: '', protocolVersion: '1.0' },
    ],
    provider: undefined,
    version,
    capabilities: {
      streaming: true,
      pushNotifications: false,
      extensions: [],
      extendedAgentCard: false,
    },
    securitySchemes: {
      bearer: {
        scheme: {
          $case: 'httpAuthSecurityScheme',
          value: { description: 'printed by skein a2a', scheme: 'bearer', bearerFormat: '' },
        },
      },
    },
    securityRequirements: [{ schemes: { bearer: { list: [] } } }],
    defaultInputModes: modes.inputModes,
    defaultOutputModes: modes.outputModes,
    skills: [
      {
        id: 'change',
        name: 'Change the repository',
        description:
          'Takes a task in plain language, with all the context needed to do it. Returns the patch that passed the checks, and a report.',
        tags: ['code'],
        examples: ['Reject empty names in the parser, with a test'],
        ...modes,
        securityRequirements: [],
      },
    ],
    signatures: [],
  };
}

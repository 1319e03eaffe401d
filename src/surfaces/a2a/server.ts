/** The A2A server: the agent card, bearer authentication and the JSON-RPC endpoint. `work.ts` turns the tasks into runs. */
import type { AddressInfo } from 'node:net';
import type { AgentCard } from '@a2a-js/sdk';
import type { ErrorRequestHandler } from 'express';
import { openKeptRecords, type Outcome } from '../../platform/index.ts';
import { Calls } from '../shared/calls.ts';
import { authorityOf, hasToken } from '../shared/token.ts';
import { KeptTasks, Work } from './work.ts';

export interface A2aOptions {
  readonly repository: string;
  readonly cwd: string;
  readonly version: string;
  readonly host: string;
  readonly port: number;
  /** The URL in the agent card; null for the listening address. */
  readonly publicUrl: string | null;
  readonly token: string;
  /** The flags of every run. */
  readonly runFlags: readonly string[];
}

export interface A2aServer {
  readonly url: string;
  /** The number of unfinished tasks that were recovered from an earlier process. */
  readonly waiting: number;
  /** Stops the current run. Unfinished tasks stay on disk for the next process. */
  close(): Promise<void>;
}

export async function serveA2a(options: A2aOptions): Promise<Outcome<A2aServer>> {
  const { host, port } = options;
  const sdk = await load();
  if (sdk === null) {
    const what = 'skein a2a needs the packages @a2a-js/sdk and express, which are not both installed';
    return { ok: false, problem: { kind: 'missing', what, details: [], next: 'npm install @a2a-js/sdk@1 express@5' } };
  }
  const kept = await openKeptRecords(options.repository, 'a2a');
  if (!kept.ok) return kept;
  const { express, AgentCard, DefaultRequestHandler, DefaultExecutionEventBusManager, jsonRpcHandler, UserBuilder } = sdk;
  const calls = new Calls(options.cwd);
  const tasks = new KeptTasks(kept.value, sdk);
  const buses = new DefaultExecutionEventBusManager();
  const work = new Work({ sdk, calls, flags: options.runFlags, tasks, buses });
  const app = express();
  const server = app.listen(port, host);
  const failure = await new Promise<Error | undefined>((resolve) => server.once('listening', resolve).once('error', resolve));
  if (failure !== undefined) {
    await kept.value.close();
    const what = `cannot listen on ${authorityOf(host, port)}: ${failure.message}`;
    return { ok: false, problem: { kind: 'missing', what, details: [], next: 'choose another port with --listen' } };
  }
  const url = `http://${authorityOf(host, (server.address() as AddressInfo).port)}/`;
  const card = agentCard(options.publicUrl ?? url, options.version);
  const handler = new DefaultRequestHandler(card, tasks, work, buses);
  // The SDK's handler sends the card's in-memory form, which strict clients reject.
  app.get('/.well-known/agent-card.json', (_, response) => void response.json(AgentCard.toJSON(card)));
  app.use((request, response, next) => {
    if (hasToken(request.headers, options.token)) next();
    else response.status(401).set('WWW-Authenticate', 'Bearer').end();
  });
  const waiting = await work.restore();
  app.use(jsonRpcHandler({ requestHandler: handler, userBuilder: UserBuilder.noAuthentication }));
  app.use(answerError);
  const close = async (): Promise<void> => {
    server.close();
    server.closeAllConnections();
    work.end();
    await calls.end();
    await kept.value.close();
  };
  return { ok: true, value: { url, waiting, close } };
}

/** Express would answer with an HTML page that shows the stack trace. It recognises an error handler by its four parameters. */
const answerError: ErrorRequestHandler = (error: Error & { status?: number; limit?: number }, _request, response, _next) => {
  const { status = 500, limit } = error;
  const message = status === 413 ? `the request is larger than ${limit} bytes` : status < 500 ? error.message : 'internal error';
  response.status(status).json({ jsonrpc: '2.0', id: null, error: { code: status < 500 ? -32_600 : -32_603, message } });
};

async function load() {
  try {
    const [core, server, transport, { default: express }] = await Promise.all([
      import('@a2a-js/sdk'),
      import('@a2a-js/sdk/server'),
      import('@a2a-js/sdk/server/express'),
      import('express'),
    ]);
    return { ...core, ...server, ...transport, express };
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ERR_MODULE_NOT_FOUND') throw error;
    return null;
  }
}

function agentCard(url: string, version: string): AgentCard {
  const modes = { inputModes: ['text/plain'], outputModes: ['text/x-patch', 'application/json'] };
  return {
    name: 'Skein',
    description:
      'Makes changes to one repository. Agents work on each task in private clones, and only changes that pass the checks of the repository are returned.',
    supportedInterfaces: [{ url, protocolBinding: 'JSONRPC', tenant: '', protocolVersion: '1.0' }],
    provider: undefined,
    version,
    capabilities: { streaming: true, pushNotifications: false, extensions: [], extendedAgentCard: false },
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

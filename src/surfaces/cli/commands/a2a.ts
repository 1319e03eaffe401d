/**
 * `skein a2a`: this repository takes tasks from agents of others (Agent2Agent protocol). Each task is a run with the agents and limits
 * of this command line, one after the other; whoever asked hears how it goes, and gets what landed as a patch.
 */
import { randomBytes } from 'node:crypto';
import type { AddressInfo } from 'node:net';
import type { AgentCard } from '@a2a-js/sdk';
import type { ErrorRequestHandler } from 'express';
import { openKeptRecords } from '../../../platform/index.ts';
import { KeptTasks, Work } from '../../a2a/work.ts';
import { Calls, flagsOfRun } from '../../shared/calls.ts';
import { listenOf } from '../config/config.ts';
import { type Parsed, usage } from '../../shared/flags.ts';
import { emit, type ExitCode, fail, type Surface, wantsJson } from '../../shared/surface.ts';
import { plural } from '../../shared/terminal.ts';
import { authorityOf, hasToken } from '../../shared/token.ts';

export async function verb(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const listen = listenOf(flags, 0);
  if (!listen.ok) return fail(surface, false, listen.problem);
  const { host, port } = listen.value;
  const publicUrl = flags.text('public-url');
  if (publicUrl !== null && !/^https?:$/.test(URL.parse(publicUrl)?.protocol ?? ''))
    return fail(surface, false, usage(`--public-url takes an http or https URL, not "${publicUrl}"`, 'skein help a2a').problem);
  const here = await surface.openFleet(surface.cwd);
  if (!here.ok) return fail(surface, false, here.problem);
  const sdk = await load();
  if (sdk === null) {
    const what = 'the packages that speak A2A are not installed';
    return fail(surface, false, { kind: 'missing', what, details: [], next: 'npm install @a2a-js/sdk@1 express@5' });
  }
  const kept = await openKeptRecords(here.value.repository, 'a2a');
  if (!kept.ok) return fail(surface, false, kept.problem);
  const { express, AgentCard, DefaultRequestHandler, DefaultExecutionEventBusManager, jsonRpcHandler, UserBuilder } = sdk;
  const token = surface.env['SKEIN_A2A_TOKEN'] ?? randomBytes(24).toString('base64url');
  const calls = new Calls(surface.cwd);
  const tasks = new KeptTasks(kept.value, sdk);
  const buses = new DefaultExecutionEventBusManager();
  const work = new Work({ sdk, calls, flags: flagsOfRun(flags), tasks, buses });
  const app = express();
  const server = app.listen(port, host);
  const refused = await new Promise<Error | undefined>((resolve) => server.once('listening', resolve).once('error', resolve));
  if (refused !== undefined) {
    await kept.value.close();
    const what = `nobody can give tasks at ${authorityOf(host, port)}: ${refused.message}`;
    return fail(surface, false, { kind: 'missing', what, details: [], next: 'name another port with --listen' });
  }
  const url = `http://${authorityOf(host, (server.address() as AddressInfo).port)}/`;
  const card = cardOf(publicUrl ?? url, surface.versions.skein);
  const handler = new DefaultRequestHandler(card, tasks, work, buses);
  // The SDK's own handler for it sends the card as it lies in memory, which strict readers refuse.
  app.get('/.well-known/agent-card.json', (_, response) => void response.json(AgentCard.toJSON(card)));
  app.use((request, response, next) => {
    if (hasToken(request.headers, token)) next();
    else response.status(401).set('WWW-Authenticate', 'Bearer').end();
  });
  const waiting = await work.restore();
  app.use(jsonRpcHandler({ requestHandler: handler, userBuilder: UserBuilder.noAuthentication }));
  app.use(answerError);
  emit(surface, wantsJson(surface, flags.on('json')), { schema: 'skein.a2a.v1', url, token, waiting }, (style) => [
    `${style.paint('strong', url)}  token ${token}`,
    ...(waiting === 0 ? [] : [`goes on with ${plural(waiting, 'task')} from before`]),
    style.paint('dim', 'takes tasks until Ctrl-C; each is a run, and lands on a branch of its own'),
  ]);
  await new Promise<void>((resolve) => surface.onSignal(() => resolve()));
  server.close();
  server.closeAllConnections();
  work.end();
  await calls.end();
  await kept.value.close();
  return 0;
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
function cardOf(url: string, version: string): AgentCard {
  const modes = { inputModes: ['text/plain'], outputModes: ['text/x-patch', 'application/json'] };
  return {
    name: 'Skein',
    description:
      'Changes one repository. Each task is done by agents in private clones; only what the checks of the repository accept counts.',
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
          'A task in words, with everything that whoever does it has to know. Answers with the patch that passed, and a report.',
        tags: ['code'],
        examples: ['Reject empty names in the parser, with a test'],
        ...modes,
        securityRequirements: [],
      },
    ],
    signatures: [],
  };
}

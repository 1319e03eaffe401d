// What the tests of the control plane share: a fleet whose handlers leave a trace, and the CLI in
// this process.
import { openRuns } from '../../src/operations/repo/open.ts';
import { agent, defineContract, fleet, Type } from '../../src/entry/index.ts';
import { main } from '../../src/surfaces/cli/main.ts';

export const Ticket = defineContract(
  'desk.intent.ticket.v1',
  Type.Object({ id: Type.String(), cents: Type.Integer(), note: Type.Optional(Type.String()) }),
);

/** `started` lists the ids of the tickets whose handler has started, on any node. */
export function desk({ handle = (): unknown => undefined, options = {}, ...more } = {}) {
  const started = [];
  const clerk = agent('clerk', { inputs: [Ticket], ...options }, async (ticket, ctx) => {
    started.push(ticket.id);
    await handle(ticket, ctx);
  });
  return { started, definition: fleet({ name: 'desk', agents: [clerk], ...more }) };
}

export const sendTickets = (app, count, prefix = 't') =>
  Promise.all(
    Array.from({ length: count }, (_, i) =>
      app.send(Ticket, { id: `${prefix}${i}`, cents: 1 }, `${prefix}${i}`),
    ),
  );

/**
 * Runs a command in the cluster's directory. `json` is its document, unless `terminal` asks for
 * text.
 */
export async function skein(cluster, args, { terminal = false } = {}) {
  const streams = { stdout: '', stderr: '' };
  const stream = (name) => ({
    isTTY: terminal,
    columns: 200,
    write: (text) => void (streams[name] += text),
  });
  const code = await main(args, {
    cwd: cluster.directory,
    env: { NO_COLOR: '1' },
    platform: process.platform,
    stdout: stream('stdout'),
    stderr: stream('stderr'),
    now: Date.now,
    ask: async () => null,
    openRuns,
  });
  return {
    code,
    ...streams,
    json: streams.stdout.startsWith('{') ? JSON.parse(streams.stdout) : null,
  };
}

/** The flags of a command on a node, and on a machine that has only the addresses. */
export const on = (cluster, node) => ['--home', cluster.homeOf(node)];
export const remote = ({ store, nats }) => ['--store', store, '--nats', nats];

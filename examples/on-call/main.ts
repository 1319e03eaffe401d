/**
 * Runs the on-call fleet on three nodes, and plays an outage through. It needs no model, API key or
 * network.
 */
import { constants } from 'node:os';
import { createInterface } from 'node:readline/promises';
import { parseArgs } from 'node:util';
import { KILL_POINTS } from './demo/kill.ts';
import { Workspace } from './demo/processes.ts';
import { missingServers } from './demo/servers.ts';
import { play } from './demo/story.ts';
import { startWorld } from './demo/world.ts';

const HELP = `Options:
  --kill SEED  Kill a node. The last digit is the point: ${KILL_POINTS.map((point, digit) => `${digit} ${point}`).join(', ')}
  --yes        Approve without asking, as when the input is not a terminal
  --json       Print what happened as JSON, and the narration on standard error`;
/** How long the demo may make no progress. */
const PATIENCE_MS = 900_000;

const options = parseOptions();
if (missingServers.length > 0) {
  exit(1, `This demo needs ${missingServers.join(' and ')}, from apt-get or brew.`);
}

const workspace = new Workspace();
const stopped = Promise.withResolvers<number>();
for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP'] as const) {
  process.on(signal, () => stopped.resolve(128 + constants.signals[signal]));
}
process.on('uncaughtException', stopped.reject);
let watchdog: NodeJS.Timeout | undefined;

const code = await Promise.race([demonstrate(), stopped.promise]).catch((error: Error) => {
  console.error(`The demo stopped: ${error.message}`);
  return 1;
});
await workspace.cleanUp();
process.exit(code);

async function demonstrate(): Promise<number> {
  say(
    'Notice that one halt and one budget cover every part, and that the repeated outage is fixed from memory.',
  );
  say(`Starting PostgreSQL, NATS and three nodes on 127.0.0.1, in ${workspace.directory}`);
  const world = await startWorld(
    workspace,
    options.kill === undefined ? null : Number(options.kill),
    say,
  );
  const result = await play(world, confirm);
  if (options.json) console.log(JSON.stringify(result, null, 2));
  if (result.gateways.some(({ fails }) => fails)) throw new Error('a gateway still fails');
  const { closed, approvals, budget, halt } = result;
  const remembered = closed.filter(({ outcome }) => outcome === 'fixed from memory');
  say(
    `\nResult: ${closed.length} alerts closed, ${remembered.length} from memory, with ${approvals.length} approvals and ${halt.modelRequests} model calls during the halt.`,
  );
  say(
    `The shards, the gateways and the coding agent spent ${budget?.used.usd} USD of one budget, at made-up prices.`,
  );
  return 0;
}

function say(line: string): void {
  (options.json ? console.error : console.log)(line);
  clearTimeout(watchdog);
  watchdog = setTimeout(
    () => stopped.reject(new Error(`no progress for ${PATIENCE_MS / 1000} s`)),
    PATIENCE_MS,
  );
}

async function confirm(): Promise<boolean> {
  if (options.yes || !process.stdin.isTTY) return true;
  clearTimeout(watchdog);
  const terminal = createInterface({
    input: process.stdin,
    output: process.stderr,
    terminal: false,
  });
  return /^y/i.test(await terminal.question('Release it? [y/N] ').finally(() => terminal.close()));
}

function parseOptions() {
  const flag = { type: 'boolean', default: false } as const;
  try {
    const { values } = parseArgs({
      options: { kill: { type: 'string' }, yes: flag, json: flag, help: flag },
    });
    if (!/^\d{1,9}$/.test(values.kill ?? '0')) {
      throw new Error(`--kill takes a whole number, not "${values.kill}"`);
    }
    return values.help ? exit(0, HELP) : values;
  } catch (error) {
    return exit(2, `${String(error)}\n${HELP}`);
  }
}

function exit(status: number, message: string): never {
  (status === 0 ? console.log : console.error)(message);
  process.exit(status);
}

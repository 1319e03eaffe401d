/** The loopback server that records the calls of `agent.ts`. A feature's first call replays its patch, and the model gets the rest. */
import { once } from 'node:events';
import { createServer, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { singleQuoted } from '../../src/core/kernel/shell-quote.ts';
import type { FeatureList } from './feature-lists.ts';

export interface AgentCall {
  readonly feature: string;
  /** The tree of the checkout's HEAD. */
  readonly tree: string;
  readonly prompt: string;
}

export interface AgentServer {
  /** The value of `--agent`. */
  readonly command: string;
  readonly firstCalls: ReadonlyMap<string, AgentCall>;
  readonly furtherCalls: readonly AgentCall[];
  close(): void;
}

/** `resolver` is a shell line that gets Skein's prompt on stdin. If it is null, every call after a feature's first fails. */
export async function startAgentServer(list: FeatureList, resolver: string | null): Promise<AgentServer> {
  const firstCalls = new Map<string, AgentCall>();
  const furtherCalls: AgentCall[] = [];
  const allStarted = Promise.withResolvers<void>();

  const shellLineFor = async (request: IncomingMessage): Promise<string> => {
    const call = (await json(request)) as AgentCall;
    if (firstCalls.has(call.feature)) {
      furtherCalls.push(call);
      return resolver ?? 'exit 1';
    }

    // A published patch applies only to the base, so no feature may finish before the last one has started.
    firstCalls.set(call.feature, call);
    if (firstCalls.size === list.features.length) allStarted.resolve();
    await allStarted.promise;
    const patches = ['feature.patch', 'tests.patch'].map((name) => singleQuoted(join(list.folder, call.feature, name)));
    return `git apply --whitespace=nowarn ${patches.join(' ')}`;
  };
  const server = createServer((request, response) => {
    shellLineFor(request).then(
      (line) => response.end(line),
      () => response.destroy(),
    );
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');

  const { port } = server.address() as AddressInfo;
  const argv = [process.execPath, join(import.meta.dirname, 'agent.ts'), `http://127.0.0.1:${port}`];
  return { command: `${argv.map(singleQuoted).join(' ')} {prompt}`, firstCalls, furtherCalls, close: () => server.close() };
}

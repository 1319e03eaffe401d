/**
 * Three `skein up` processes, each with its own disk, and the `skein` command of their operator.
 */
import { realpathSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import type { Child, Workspace } from './processes.ts';
import { startNats, startPostgres } from './servers.ts';
import { git } from './shop.ts';

const SKEIN = [...process.execArgv, fileURLToPath(import.meta.resolve('skein/bin'))];
const FLEET = fileURLToPath(new URL('../fleet.ts', import.meta.url));
const PARTITIONS = 12; // divides evenly among 2, 3, 4 and 6 nodes

export interface Node extends Child {
  readonly name: string;
  readonly directory: string;
}

export interface Cluster {
  readonly store: string;
  readonly nats: string;
  startNodes(origin: string): Promise<Node[]>;
  /** Resolves with the command's JSON document as text. */
  skein(...args: string[]): Promise<string>;
}

export async function startServers(workspace: Workspace, modelUrl: string): Promise<Cluster> {
  const [store, nats] = await Promise.all([startPostgres(workspace), startNats(workspace)]);
  const { PATH, TMPDIR, NODE_COMPILE_CACHE } = process.env;
  const env = {
    PATH,
    TMPDIR,
    NODE_COMPILE_CACHE,
    HOME: workspace.directory,
    SKEIN_STORE: store,
    SKEIN_NATS: nats,
    MODEL_URL: modelUrl,
  };

  async function startNode(name: string, origin: string): Promise<Node> {
    const directory = join(realpathSync(workspace.directory), `node-${name}`);
    git(workspace.directory, 'clone', origin, join(directory, 'shop'));
    const flags = ['--node', name, '--home', '.skein', '--partitions', `${PARTITIONS}`];
    const child = workspace.start(process.execPath, [...SKEIN, 'up', FLEET, ...flags], {
      env,
      cwd: directory,
    });
    await child.waitFor(/"event":"started"/);
    return { ...child, name, directory };
  }

  return {
    store,
    nats,
    async startNodes(origin) {
      const nodes = await Promise.all(['a', 'b', 'c'].map((name) => startNode(name, origin)));
      await until(() => nodes.every((node) => countPartitions(node) >= PARTITIONS / nodes.length));
      return nodes;
    },
    async skein(...args) {
      const { ended, lines } = workspace.start(process.execPath, [...SKEIN, ...args], { env });
      // A halt exits with 1 if a node is silent, as a killed one is. It holds all the same.
      if (((await ended) ?? 2) > (args[0] === 'halt' ? 1 : 0)) {
        throw new Error(`skein ${args[0]} failed:\n${lines.join('\n')}`);
      }
      return lines.join('\n');
    },
  };
}

/**
 * From the node's log. A partition whose lease is lost while it opens is released without having
 * been acquired.
 */
function countPartitions({ lines }: Node): number {
  const held = new Set<string>();
  for (const line of lines.filter((text) => text.includes('"event":"cluster"'))) {
    const { change, host } = JSON.parse(line);
    if (change === 'acquired') held.add(host);
    if (change === 'released') held.delete(host);
  }
  return held.size;
}

async function until(condition: () => boolean | Promise<boolean>): Promise<void> {
  while (!(await condition())) await sleep(200);
}

// Where a test's fleet lives, with the same methods for a state directory and for a cluster.
import { join } from 'node:path';
import { connectFleet } from '../../../src/entry/fleet.ts';
import { main, processSurface } from '../../../src/surfaces/cli/index.ts';
import { scratchProject } from '../../manual/examples.ts';
import { newHome, opened, up } from './running-fleets.ts';

/** Runs the CLI in this process. */
export async function runCli(args, isTTY = false, surface = {}) {
  const written = { out: '', err: '' };
  const stream = (name) => ({
    write: (text) => void (written[name] += text),
    isTTY,
    columns: 200,
    rows: 24,
    colors: 1,
  });
  const code = await main(args, {
    ...processSurface(),
    stdout: stream('out'),
    stderr: stream('err'),
    ...surface,
  });
  return { code, ...written };
}

export function embeddedPlace(home = newHome()) {
  let project = null;
  const write = (source) => {
    (project ??= scratchProject()).write({ 'fleet.ts': source });
    return join(project.directory, 'fleet.ts');
  };
  return {
    home,
    /** For the CLI. */
    flags: ['--home', home],
    open: (definition, options) => opened(definition, { home, ...options }),
    connect: (options) => connectFleet({ home, ...options }),
    /** Writes a fleet's file, and returns its path. */
    write,
    /** Starts `skein up`, and resolves with the function that kills it. */
    async up(source) {
      const running = await (write(source), up(project, `--home ${home}`));
      return () => running.stop('SIGKILL');
    },
  };
}

/** `cluster`: from `useCluster().create`. Clients and the CLI are on a machine that is no node. */
export function clusterPlace(cluster, security?) {
  const { store, nats } = cluster;
  const home = newHome();
  return {
    home: cluster.homeOf('a'),
    flags: ['--home', home, '--store', store, '--nats', nats],
    open: (definition, options) => cluster.open(definition, { node: 'a', security, ...options }),
    connect: (options) => connectFleet({ home, store, nats, security, ...options }),
    write: (source) => cluster.write('fleet.ts', source),
    async up(source) {
      const running = await cluster.up(cluster.write('fleet.ts', source), { node: 'a' });
      return () => running.kill('SIGKILL');
    },
  };
}

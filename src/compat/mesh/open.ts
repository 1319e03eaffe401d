/** Opens a mesh, and makes it reachable from the command line. */
import { basename, dirname, resolve } from 'node:path';
import type { LiveMesh, MeshOptions } from './live-mesh.ts';

/**
 * Starts a mesh in this process. Its agents are table rows in worker threads. Resolves once they are running. If `home` is
 * a project's `.skein` directory, the `skein` commands in that project operate this mesh, and `skein mesh down` closes it.
 * @throws InvalidOptionError if an option is unknown or invalid.
 * @throws If a worker thread, the `work` module or the state directory cannot be opened.
 * @example
 * const mesh = await openMesh({ agents: 600 });
 * const { result } = await mesh.broadcast('market closed early today');
 * console.log(result.status);
 * await mesh.close();
 */
export async function openMesh(options: MeshOptions = {}): Promise<LiveMesh> {
  // Loaded on use, so that a program that only joins a mesh does not load the engine.
  const [{ startLiveMesh }, { offerMesh }] = await Promise.all([import('./live-mesh.ts'), import('./control.ts')]);
  const live = await startLiveMesh(options);
  const home = options.home === undefined ? '' : resolve(options.home);
  try {
    if (basename(home) === '.skein') await offerMesh(dirname(home), live);
    return live;
  } catch (error) {
    await live.close().catch(() => {}); // the first error is the cause
    throw error;
  }
}

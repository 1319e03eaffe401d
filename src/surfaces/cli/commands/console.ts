/** `skein console`: serves the HTTP API and the console for a state directory or a cluster. */
import { existsSync } from 'node:fs';
import { isLoopback, createStateDirectory } from '../../../platform/index.ts';
import { monitoringMount } from '../../http/index.ts';
import { unwrap } from '../../../platform/problem.ts';
import { type Address, LOOPBACK } from '../../shared/flag-types.ts';
import type { Parsed } from '../../shared/flags.ts';
import { resolveHome } from '../../shared/home.ts';
import { emit, type ExitCode, type Surface, wantsJson } from '../../shared/surface.ts';
import { startApiServer } from '../api-server.ts';

export async function consoleCommand(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  const listen = flags.value<Address>('listen') ?? { host: LOOPBACK, port: 0 };
  const home = unwrap(resolveHome(flags, surface, { create: flags.text('home') === null }));
  // `createStateDirectory` makes git ignore the state directory, in which the API token is about to
  // be stored.
  if (existsSync(home)) createStateDirectory(home);
  const mounts = [monitoringMount(isLoopback(listen.host) && flags.text('public-url') === null)];
  const served = unwrap(
    await startApiServer('console', flags, surface, { ...listen, home, mounts }),
  );
  const { url } = served;
  const stopped = new Promise<void>((resolve) => surface.onSignal(() => resolve()));
  emit(surface, json, { schema: 'skein.console.v1', url }, (style) => [
    style.paint('strong', url),
    style.paint(
      'dim',
      `open this URL in a browser${url.includes('#k=') ? '; anyone who has it can start, approve and halt work' : ' and sign in'}. Press Ctrl-C to stop`,
    ),
  ]);
  await stopped;
  await served.close();
  return 0;
}

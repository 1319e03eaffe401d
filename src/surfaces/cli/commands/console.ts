/** `skein console`: the mesh and the runs of this place in a browser, live. */
import { listenOf } from '../config/config.ts';
import { serveConsole } from '../../console/server.ts';
import type { Parsed } from '../../shared/flags.ts';
import { emit, type ExitCode, fail, type Surface, wantsJson } from '../../shared/surface.ts';

export async function verb(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const json = wantsJson(surface, flags.on('json'));
  const listen = listenOf(flags, 0);
  if (!listen.ok) return fail(surface, json, listen.problem);
  const { host, port } = listen.value;
  let console;
  try {
    console = await serveConsole(surface, host, port);
  } catch (error) {
    const what = `the console cannot listen on ${host}:${port}: ${(error as Error).message}`;
    return fail(surface, json, { kind: 'missing', what, details: [], next: 'skein console' });
  }
  emit(surface, json, { schema: 'skein.console.v1', url: console.url }, (style) => [
    style.paint('strong', console.url),
    style.paint('dim', 'open this URL in a browser on this machine; anyone who has it can halt work. Press Ctrl-C to stop'),
  ]);
  await new Promise<void>((resolve) => surface.onSignal(() => resolve()));
  await console.close();
  return 0;
}

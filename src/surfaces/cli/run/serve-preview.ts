/**
 * `skein open --serve`: runs a task's preview until it ends. Its URL goes to stdout, and its log to
 * stderr.
 */
import { stripVTControlCharacters } from 'node:util';
import { previewTask } from '../../../operations/repo/open.ts';
import { ProblemError } from '../../../platform/problem.ts';
import type { Parsed } from '../../shared/flags.ts';
import { emit, type ExitCode, type Surface, wantsJson } from '../../shared/surface.ts';
import { clean } from '../../shared/terminal.ts';
import { chosenTask } from './chosen-task.ts';

const EXIT_CODES = { stopped: 0, idle: 0, failed: 1, halted: 3 } as const;

export async function servePreview(flags: Parsed, surface: Surface): Promise<ExitCode> {
  const { runs, run, task } = await chosenTask('open', flags, surface);
  // Unreviewed code must not control the terminal.
  const log = (text: string): void =>
    surface.stderr.write(stripVTControlCharacters(text).replaceAll(/[^\P{Cc}\n\t]/gu, ''));
  const json = wantsJson(surface, flags.on('json'));
  let hasServed = false;
  const announce = (commit: string, command: string, url: string): void => {
    // Piped output is one document.
    if (hasServed && json) return log(`skein: the preview is now at ${url}\n`);
    hasServed = true;
    emit(
      surface,
      json,
      { schema: 'skein.preview.v1', run, task, commit, command, url },
      (style) => [
        style.paint('strong', url),
        style.paint('dim', 'open this URL in a browser on this machine. Press Ctrl-C to stop'),
      ],
    );
  };
  const preview = await previewTask(runs, run, task, {
    log,
    onStart({ commit, command, url }) {
      log(`skein: starting ${clean(command)}\n`);
      void url.then((address) => address !== null && announce(commit, command, address));
    },
  });
  surface.onSignal(() => preview.stop());

  const { reason, detail } = await preview.ended;
  if (!hasServed) {
    const next =
      reason === 'failed'
        ? 'read the log above; `preview:` in skein.yaml sets another command'
        : '';
    throw new ProblemError({
      kind: reason === 'halted' ? 'policy' : 'refused',
      what: `the preview did not start: ${detail}`,
      next,
    });
  }
  log(`skein: ${clean(detail)}\n`);
  return EXIT_CODES[reason];
}

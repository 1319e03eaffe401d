/** How the memory commands print their result. */
import type { ExitCode } from '../../shared/surface.ts';
import type { Style } from '../../shared/terminal.ts';

/** Prints `document` as JSON, or `lines` on a terminal. */
export type PrintResult = (
  document: object,
  lines: (style: Style) => readonly string[],
) => ExitCode;

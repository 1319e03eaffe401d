/**
 * Prints the result of `skein mesh kpis`, `daily`, `conflicts` and `incidents`, which share one
 * JSON layout.
 */
import { emit, type Surface } from '../../shared/surface.ts';
import { clean, type Tone } from '../../shared/terminal.ts';

interface Findings {
  readonly fleet: string | null;
  readonly says: readonly { readonly text: string; readonly tone?: Tone }[];
  readonly data: object;
}

export function printFindings(
  command: string,
  { fleet, says, data }: Findings,
  surface: Surface,
  json: boolean,
): void {
  const document = {
    schema: `skein.mesh-${command}.v1`,
    ok: true,
    says: says.map(({ text }) => text),
    data,
    fleet,
  };
  emit(surface, json, document, (style) =>
    says.map(({ text, tone = 'plain' }) => style.paint(tone, clean(text))),
  );
}

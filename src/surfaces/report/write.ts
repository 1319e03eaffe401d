/**
 * Writes the HTML report of a run beside its records: the console's own views in one file, with the
 * responses of the API that they read. A failure never fails the run; it is returned as a note.
 */
import { hash } from 'node:crypto';
import type { Runs } from '../../operations/repo/index.ts';
import type { RunView } from '../../features/runs/index.ts';
import type { RunSummary } from '../shared/schema.ts';
import type { Surface } from '../shared/surface.ts';
import { stateWord } from '../shared/summary-text.ts';
import type { ReportData } from './record.ts';

export type SavedReport =
  | { readonly path: string; readonly note: null }
  | { readonly path: null; readonly note: string };

export async function keepReport(
  runs: Runs,
  summary: RunSummary,
  view: RunView,
  surface: Surface,
): Promise<SavedReport> {
  try {
    const data = await (await import('./record.ts')).recordRun(runs, view, surface);
    const saved = await runs.keepReport(summary.run, await reportPage(summary, data));
    return saved.ok ? { path: saved.value, note: null } : { path: null, note: saved.problem.what };
  } catch (error) {
    return {
      path: null,
      note: `cannot write the report of run ${summary.run}: ${(error as Error).message}`,
    };
  }
}

/** The page's Content Security Policy allows only its own style and script, and no request. */
async function reportPage({ run, tasks }: RunSummary, data: ReportData): Promise<string> {
  const { script, style } = await (await import('../console/assets.ts')).reportAssets();
  const source = (text: string): string => `'sha256-${hash('sha256', text, 'base64')}'`;
  const policy = `default-src 'none'; style-src ${source(style)}; script-src ${source(script)}; img-src data:; base-uri 'none'; form-action 'none'; require-trusted-types-for 'script'`;
  const rows = tasks.map(
    ({ id, title, state }) => `<li>${escapeHtml(`${id}: ${title} (${stateWord(state)})`)}</li>`,
  );
  return `<!doctype html>
<html lang="en"><head><meta charset="utf-8"><meta http-equiv="Content-Security-Policy" content="${policy}"><meta name="viewport" content="width=device-width, initial-scale=1"><meta name="referrer" content="no-referrer"><title>Run ${run} · Skein</title><link rel="icon" href="data:,"><style>${style}</style></head>
<body><div id="app"></div><noscript><h1>Run ${run}</h1><ul>${rows.join('')}</ul><p>The diffs and the evidence need JavaScript. <code>skein runs show ${run}</code> prints a summary.</p></noscript>
<script type="application/json" id="report">${JSON.stringify(data).replaceAll('<', String.raw`\u003c`)}</script>
<script>${script}</script></body></html>
`;
}

function escapeHtml(text: string): string {
  return text.replaceAll('&', '&amp;').replaceAll('<', '&lt;');
}

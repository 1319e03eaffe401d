/**
 * Answers the requests of the console's views from the responses that a report contains. Import it
 * before any view.
 */

/** As `surfaces/report/record.ts` writes it. */
interface ReportData {
  readonly run: string;
  readonly repository: string;
  readonly version: string;
  readonly writtenAt: string;
  readonly ledger: {
    readonly isSound: boolean;
    readonly entries: number;
    readonly root: string;
  } | null;
  readonly responses: Readonly<Record<string, { readonly problem?: string }>>;
}

export const REPORT = JSON.parse(document.querySelector('#report')!.textContent) as ReportData;

const MISSING = {
  detail: 'This part is not in the report, whose size is limited.',
  next: 'skein console',
};
const responses = new Map(
  Object.entries(REPORT.responses).map(([url, response]) => [requestKey(url), response]),
);

/** Leaves out the parameters that only change the size or the order of a page. */
function requestKey(url: string): string {
  const [path, search] = url.split('?');
  const query = new URLSearchParams(search);
  query.delete('limit');
  query.delete('heldFirst');
  query.delete('migrationsFirst');
  query.sort();
  return `${path}?${query.toString()}`;
}

globalThis.fetch = async (url) => {
  const found = responses.get(requestKey((url as string).replace(/^.*?api\/v1/, '')));
  if (found !== undefined && found.problem === undefined) return Response.json(found);
  return Response.json(found === undefined ? MISSING : { detail: found.problem }, { status: 404 });
};

// A viewer of CI artifacts shows the file in a sandboxed frame, in which any use of the browser's
// storage throws.
for (const name of ['localStorage', 'sessionStorage'] as const) {
  const values = new Map<string, string>();
  const value = {
    getItem: (key: string) => values.get(key) ?? null,
    setItem: values.set.bind(values),
    removeItem: values.delete.bind(values),
  };
  Object.defineProperty(globalThis, name, { value });
}

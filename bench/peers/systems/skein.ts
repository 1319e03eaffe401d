/** The fleet in the caller's process. Given a port, it is a single node on PostgreSQL. */
import definition, { Process } from '../fleet.ts';
import { finishIndexing } from '../search-index.ts';
import type { Pipeline } from '../workload.ts';

export async function open(home: string, [port]: readonly number[]): Promise<Pipeline> {
  const store =
    port === undefined ? {} : { store: `postgres://postgres@127.0.0.1:${port}/postgres` };
  const app = await definition.open({ home, ...store });
  return {
    run: (item) => app.call(Process, item, item.id),
    catchUp: () => finishIndexing(home),
    close: () => app.close(),
  };
}

/** One workflow with three steps. */
import { DBOS } from '@dbos-inc/dbos-sdk';
import { type Item, type Pipeline, step, STEPS } from '../workload.ts';

export async function open(_directory: string, [port]: readonly number[]): Promise<Pipeline> {
  const workflow = DBOS.registerWorkflow(
    async (item: Item): Promise<Item> => {
      for (const name of STEPS) item = await DBOS.runStep(() => step(item), { name });
      return item;
    },
    { name: 'pipeline' },
  );
  const systemDatabaseUrl = `postgresql://postgres:unused@127.0.0.1:${port}/postgres`;
  DBOS.setConfig({ name: 'bench', systemDatabaseUrl, enableOTLP: false, logLevel: 'error' });
  await DBOS.launch();
  return {
    run: (item) => DBOS.withNextWorkflowID(item.id, () => workflow(item)),
    close: () => DBOS.shutdown(),
  };
}

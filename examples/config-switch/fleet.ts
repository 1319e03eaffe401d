import { agent, defineContract, fleet, Type } from 'skein/fleet';

export const Switch = defineContract(
  'edge.intent.switch-config.v1',
  Type.Object({ version: Type.Integer(), upstream: Type.String() }),
);

// An agent of the fleet takes part like the processes that join. In a cluster, each node runs one.
const monitor = agent(
  'monitor',
  { actions: [Switch] },
  { commit: ({ version }) => console.error(`expecting version ${version} from now on`) },
);

export default fleet({ name: 'edge', agents: [monitor] });

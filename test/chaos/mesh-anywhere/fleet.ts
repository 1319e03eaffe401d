/** A fleet whose members all come from elsewhere. */
import { agent, defineContract, fleet, Type } from 'skein/fleet';

export default fleet({
  name: 'edge',
  agents: [agent('idle', { inputs: [defineContract('tick', Type.Object({}))] }, () => {})],
});

import { agent, defineContract, fleet, Type } from 'skein/fleet';

export const Greet = defineContract('greet', Type.Object({ name: Type.String() }), {
  result: Type.String(),
});

const greeter = agent('greeter', { offers: [Greet] }, async ({ name }, ctx) => {
  // Once stored, it never runs again.
  await ctx.step('announce', () => console.error(`${name} is here`));
  await ctx.sleep(1000); // a durable timer: it survives a restart
  return `Hello, ${name}!`;
});

export default fleet({ name: 'hello', agents: [greeter] });

import { agent, defineContract, fleet, Type } from 'skein';

const Greet = defineContract('greet', Type.Object({ name: Type.String() }), { result: Type.String() });

const greeter = agent('greeter', { offers: [Greet] }, async ({ name }, ctx) => {
  const greeting = await ctx.step('choose', () => (Math.random() < 0.5 ? 'Hello' : 'Hi')); // stored: never runs again
  await ctx.sleep(1000); // a durable timer: it survives a restart
  return `${greeting}, ${name}!`;
});

export default fleet({ name: 'hello', agents: [greeter] });

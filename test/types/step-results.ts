/**
 * The types of step results and of state with a schema. `tsc -b` checks this file; nothing runs it.
 */
import type { StandardSchema } from '../../src/core/protocol/index.ts';
import { agent } from '../../src/features/fleet/engine/definition/agent.ts';
import type { AgentContext } from '../../src/features/fleet/engine/definition/context.ts';

declare function accept<Expected>(value: Expected): Expected;

declare class Decimal {
  plus(other: number): Decimal;
  toJSON(): string;
}
declare class Order {
  id: number;
  at: Date;
  lines: { price: Decimal }[];
  save(): void;
}
interface Tree {
  children: Tree[];
}

export async function stepResults(
  ctx: AgentContext,
  order: Order | null,
  tree: Tree,
): Promise<void> {
  const stored = await ctx.step('load', async () => order);
  accept<{ id: number; at: Date; lines: { price: string }[] } | null>(stored);
  // @ts-expect-error a method is not stored
  stored?.save();
  // @ts-expect-error the decimal has become a string
  stored?.lines[0]?.price.plus(1);

  accept<Tree>(await ctx.step('tree', () => tree));
  accept<Map<string, string>>(await ctx.step('prices', () => new Map([['tea', new Decimal()]])));
  accept<Buffer>(await ctx.step('bytes', () => Buffer.from('')));
}

export function stateFromSchema(stateSchema: StandardSchema<unknown, { items: string[] }>): void {
  agent('cart', { inputs: [], state: { items: [] }, stateSchema }, (_, ctx) =>
    ctx.setState({ items: [...ctx.state.items, 'tea'] }),
  );
  // @ts-expect-error the initial state has another type than the schema
  agent('cart', { inputs: [], state: { items: 1 }, stateSchema }, () => {});
}

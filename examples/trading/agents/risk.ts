/** Takes the desk out of a symbol during a sell-off, which an event-window rule detects. */
import { agent, defineFlag } from 'skein/fleet';
import { windowRules } from 'skein/decide';
import { Signals, Targets, type View } from '../contracts.ts';

export const SelloffExit = defineFlag('selloff-exit', { default: true, description: 'Sell a symbol while it falls fast' });

const rules = windowRules({
  selloff: { aggregate: 'count', where: ({ change }: View) => change < -0.02, withinMs: 21 * 86_400_000, above: 2 },
});

const initial: readonly (readonly [symbol: string, window: typeof rules.initial])[] = [];

export const risk = agent(
  'risk',
  { inputs: [Signals], outputs: [Targets], order: 'all', state: initial },
  async ({ date, views }, ctx) => {
    const windows = new Map(ctx.state);
    const falling = new Set<View>();
    for (const view of views) {
      const { state, fired } = rules.observe(windows.get(view.bar.symbol) ?? rules.initial, view, Date.parse(date));
      windows.set(view.bar.symbol, state);
      if (view.long && fired.includes('selloff')) falling.add(view);
    }
    const exits = falling.size > 0 && (await ctx.flag(SelloffExit));
    ctx.setState([...windows]);
    ctx.emit(Targets, {
      date,
      views: views.map((view) => (exits && falling.has(view) ? { ...view, long: false, reason: 'selloff' } : view)),
    });
  },
);

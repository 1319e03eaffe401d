/** The console's line icons, as SVG paths on a 20 by 20 grid. */
import type { View } from '../format.ts';

const PATHS = {
  inbox: 'M2.5 11 5 4h10l2.5 7v5h-15zM2.5 11H7l1 2h4l1-2h4.5',
  runs: 'M2 3h9v3H2zM6 8.5h9v3H6zM10 14h8v3h-8z',
  fleets: 'M2 8h4v4H2zM14 3h4v4h-4zM14 13h4v4h-4zM6 10h4M14 5h-4v10h4',
  spending: 'M2.5 17h15M5 14v-4M10 14V3.5M15 14V7',
  memory: 'M3 5a7 2.5 0 1 0 14 0A7 2.5 0 1 0 3 5v10a7 2.5 0 0 0 14 0V5M3 10a7 2.5 0 0 0 14 0',
  policy: 'M10 2l6.5 2.4v5c0 4-2.8 7-6.5 8.6C6.3 16.4 3.5 13.4 3.5 9.4v-5z',
  ledger: 'M4 2.5h12v15H4zM7 6.5h6M7 10h6M7 13.5h3',
  mesh: 'M3 3h2v2H3zM9 3h2v2H9zM15 3h2v2h-2zM3 9h2v2H3zM9 9h2v2H9zM15 9h2v2h-2zM3 15h2v2H3zM9 15h2v2H9zM15 15h2v2h-2z',
  theme: 'M10 3a7 7 0 1 0 0 14 7 7 0 0 0 0-14v14M11.4 3.5v13M12.8 4v12M14.2 5v10M15.6 6.5v7',
  help: 'M2 5h16v10H2zM5.5 8.5h0M8.5 8.5h0M11.5 8.5h0M14.5 8.5h0M7 12h6',
  person: 'M10 3a3 3 0 1 0 0 6 3 3 0 0 0 0-6M4 17a6 5 0 0 1 12 0',
  search: 'M8.5 3a5.5 5.5 0 1 0 0 11 5.5 5.5 0 0 0 0-11M12.5 12.5 17 17',
  stop: 'M7 3h6l4 4v6l-4 4H7l-4-4V7z',
} as const;

export type IconName = keyof typeof PATHS;

export function Icon({ name }: { readonly name: IconName }): View {
  return (
    <svg class="icon" viewBox="0 0 20 20" aria-hidden="true">
      <path d={PATHS[name]} />
    </svg>
  );
}

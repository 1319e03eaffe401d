/**
 * The interactive map of a mesh. Its agents are drawn on a canvas whenever the data changes, which takes about 2 ms for 30,000
 * agents. An SVG overlay makes each sector (a group of agents) selectable. `cells.ts` computes the bitmap.
 */
import { useEffect, useMemo, useRef } from 'preact/hooks';
import { type BootData, type CellMap, cellMap, type SectorBox } from './cells.ts';
import type { View } from './format.ts';
import type { Mesh } from './mesh-types.ts';

export function decodeCells(text: string): Uint8Array {
  return Uint8Array.from(atob(text), (char) => char.charCodeAt(0));
}

/**
 * `moment` is the current snapshot of the mesh, whose `cells` has one byte per agent, in base64. `boot` has the colour palettes
 * and the names of the states. `chosen` is the selected sector.
 */
export function MeshMap(properties: {
  readonly moment: Mesh['moment'];
  readonly boot: BootData;
  readonly dark: boolean;
  readonly chosen: number | null;
  readonly choose: (sector: number) => void;
}): View {
  const { moment, boot, dark, chosen, choose } = properties;
  const { cells, clustersPerSector, agentsPerCluster, counts } = moment;
  const canvas = useRef<HTMLCanvasElement>(null);
  const map = useMemo(() => cellMap(decodeCells(cells), clustersPerSector, agentsPerCluster), [cells]);
  useEffect(() => paint(canvas.current!, map, boot.palettes[dark ? 1 : 0]), [map, dark]);
  const { width, height, sectors } = map;
  const summary = formatStateCounts(counts, boot.states);
  return (
    <div class="map">
      <canvas
        ref={canvas}
        class={sectors.length > 5 ? '' : 'few'}
        width={width}
        height={height}
        role="img"
        aria-label={`Map of the mesh: ${summary}`}
      />
      <svg viewBox={`0 0 ${width} ${height}`}>
        {sectors.map((box, sector) => (
          <rect
            key={sector}
            class={sectorClasses(box, sector === chosen)}
            x={box.left - 4}
            y={box.top - 4}
            width={box.width + 8}
            height={box.height + 8}
            rx="3"
            tabindex={sector === (chosen ?? 0) ? 0 : -1}
            role="button"
            aria-label={`sector ${sector}: ${formatStateCounts(box.counts, boot.states)}`}
            onClick={() => choose(sector)}
            onKeyDown={(event: KeyboardEvent) => moveSelection(event, sector, sectors.length, choose)}
          >
            <title>{`sector ${sector}: ${formatStateCounts(box.counts, boot.states)}`}</title>
          </rect>
        ))}
      </svg>
    </div>
  );
}

/** The state number of an agent that is offline. */
const LOST = 4;
/** The number of sectors in one row of the map. */
const SECTORS_PER_ROW = 10;

/** The CSS classes of a sector. `look` highlights one in which more than 5% of the agents are offline. */
function sectorClasses({ counts }: SectorBox, isChosen: boolean): string {
  const total = counts.reduce((sum, each) => sum + each, 0);
  return [isChosen ? 'chosen' : '', counts[LOST]! * 20 > total ? 'look' : ''].join(' ');
}

/** Moves the selection between sectors with the arrow keys. */
function moveSelection(event: KeyboardEvent, sector: number, sectors: number, choose: (sector: number) => void): void {
  const by = { ArrowLeft: -1, ArrowRight: 1, ArrowUp: -SECTORS_PER_ROW, ArrowDown: SECTORS_PER_ROW, Enter: 0, ' ': 0 }[event.key];
  if (by === undefined) return;
  event.preventDefault();
  const next = sector + by;
  if (next < 0 || next >= sectors) return;
  choose(next);
  const all = (event.currentTarget as Element).parentElement!.children;
  (all[next] as SVGElement).focus();
}

export function formatStateCounts(counts: readonly number[], states: readonly string[]): string {
  return counts.flatMap((count, state) => (count === 0 ? [] : [`${count} ${states[state]}`])).join(', ');
}

function paint(canvas: HTMLCanvasElement, { width, height, pixels }: CellMap, palette: readonly string[]): void {
  const context = canvas.getContext('2d')!;
  const image = context.createImageData(width, height);
  const colors = Uint32Array.from(palette, (color) => {
    const rgb = Number.parseInt(color.slice(1), 16);
    return 0xff000000 | ((rgb & 0xff) << 16) | (rgb & 0xff00) | (rgb >> 16); // RGBA bytes in little-endian order
  });
  colors[0] = 0; // the background shows through
  const out = new Uint32Array(image.data.buffer);
  for (let i = 0; i < pixels.length; i++) out[i] = colors[pixels[i]!]!;
  context.putImageData(image, 0, 0);
}

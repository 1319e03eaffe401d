/**
 * Renders the map of a mesh into a palette-indexed bitmap. The agents of a mesh are grouped into clusters, and clusters into
 * sectors. Each agent is a small square (a cell) at a fixed position, so that operators learn where things are. Pure, and also
 * runs in a browser.
 *
 * The input has one byte for each agent. Its upper five bits are the agent's impedance (how long it needs to get ready) on a
 * logarithmic scale, which selects the shade. Its lowest three bits are its state, which selects the colour and the shape:
 *
 *   0  ready      a filled square
 *   1  transit    a larger square (an operation is on its way to the agent)
 *   2  conflict   a larger square
 *   3  frozen     a hatched square
 *   4  lost       only an outline
 *   5  person     a filled square (the agent stands for a person)
 */
const CELL = 4;
const PER_ROW = 5; // agents per row of a cluster, and clusters per row of a sector
const CLUSTER_GAP = 2;
const SECTOR_GAP = 12;
const SECTORS_PER_ROW = 10;
/** The byte of a position that has no agent. */
const NO_AGENT = 255;
export const SHADES = 8;

/** The bounding box of a sector in pixels. `counts` has the number of its agents in each state, indexed by state. */
export interface SectorBox {
  readonly left: number;
  readonly top: number;
  readonly width: number;
  readonly height: number;
  readonly counts: readonly number[];
}

export interface CellMap {
  readonly width: number;
  readonly height: number;
  /** Palette indexes, row by row: 0 for the background, otherwise `1 + state * SHADES + shade`. */
  readonly pixels: Uint8Array;
  readonly sectors: readonly SectorBox[];
}

/**
 * Lays out and draws the map. `cells` has one byte for each agent, ordered by sector, then cluster, then position in the cluster.
 */
export function cellMap(cells: Uint8Array, clustersPerSector: number, agentsPerCluster: number): CellMap {
  const sectors = cells.length / (clustersPerSector * agentsPerCluster);
  const rowsPerCluster = Math.ceil(agentsPerCluster / PER_ROW);
  const clustersAcross = Math.min(PER_ROW, clustersPerSector);
  const sectorWidth = clustersAcross * (PER_ROW * CELL + CLUSTER_GAP) - CLUSTER_GAP;
  const sectorHeight = Math.ceil(clustersPerSector / clustersAcross) * (rowsPerCluster * CELL + CLUSTER_GAP) - CLUSTER_GAP;
  const sectorsAcross = Math.min(SECTORS_PER_ROW, sectors);
  const width = sectorsAcross * (sectorWidth + SECTOR_GAP) - SECTOR_GAP;
  const height = Math.ceil(sectors / sectorsAcross) * (sectorHeight + SECTOR_GAP) - SECTOR_GAP;
  const pixels = new Uint8Array(width * height);
  const boxes: SectorBox[] = [];
  for (let sector = 0; sector < sectors; sector++) {
    const left = (sector % sectorsAcross) * (sectorWidth + SECTOR_GAP);
    const top = Math.floor(sector / sectorsAcross) * (sectorHeight + SECTOR_GAP);
    const counts = [0, 0, 0, 0, 0, 0];
    for (let cluster = 0; cluster < clustersPerSector; cluster++) {
      for (let place = 0; place < agentsPerCluster; place++) {
        const cell = cells[(sector * clustersPerSector + cluster) * agentsPerCluster + place]!;
        if (cell === NO_AGENT) continue;
        counts[cell & 7]! += 1;
        const x = left + (cluster % clustersAcross) * (PER_ROW * CELL + CLUSTER_GAP) + (place % PER_ROW) * CELL;
        const y =
          top + Math.floor(cluster / clustersAcross) * (rowsPerCluster * CELL + CLUSTER_GAP) + Math.floor(place / PER_ROW) * CELL;
        drawCell(pixels, width, x, y, cell);
      }
    }
    boxes.push({ left, top, width: sectorWidth, height: sectorHeight, counts });
  }
  return { width, height, pixels, sectors: boxes };
}

function drawCell(pixels: Uint8Array, width: number, x: number, y: number, cell: number): void {
  const state = cell & 7;
  // Reduce the 32 impedance steps to 8 shades.
  const shade = Math.min(SHADES - 1, (cell >> 3) >> 2);
  const color = 1 + state * SHADES + shade;
  // States 1 (transit) and 2 (conflict) are drawn larger, to stand out.
  const size = state === 1 || state === 2 ? CELL : CELL - 1;
  for (let dy = 0; dy < size; dy++) {
    for (let dx = 0; dx < size; dx++) {
      const isInside = dx > 0 && dy > 0 && dx < size - 1 && dy < size - 1;
      // State 4 (lost) is only an outline.
      if (state === 4 && isInside) continue;
      if (state === 3 && (dx + dy) % 3 === 0) continue; // state 3 (frozen) is hatched
      pixels[(y + dy) * width + x + dx] = color;
    }
  }
}

/** The map's colours and the names of agent states and classes, which the server embeds in the page. */
export interface BootData {
  /** The colour for each palette index, in the light and in the dark theme. */
  readonly palettes: readonly [readonly string[], readonly string[]];
  readonly states: readonly string[];
  readonly classes: readonly string[];
}

/**
 * Where the agents of a mesh are on its map: one cell for each, in a place that never changes, so that people learn where things are.
 * Healthy: a full cell, brighter the longer its agent takes. Lost: only its frame. What shines is larger. Pure; also runs in a browser.
 */
const CELL = 4;
const ACROSS = 5; // agents and clusters side by side
const CLUSTER_GAP = 2;
const SECTOR_GAP = 12;
const SECTORS_ACROSS = 10;
const NOBODY = 255;
export const SHADES = 8;

/** Of each sector: its box in pixels, and how many of its agents are in which state. */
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
  /** 0 for the ground, else 1 + state * SHADES + shade. */
  readonly pixels: Uint8Array;
  readonly sectors: readonly SectorBox[];
}

/** `cells`: by sector, cluster of the sector and place in it: state in the lowest three bits, impedance in the others. */
export function cellMap(cells: Uint8Array, clustersPerSector: number, agentsPerCluster: number): CellMap {
  const sectors = cells.length / (clustersPerSector * agentsPerCluster);
  const down = Math.ceil(agentsPerCluster / ACROSS);
  const clustersAcross = Math.min(ACROSS, clustersPerSector);
  const sectorWidth = clustersAcross * (ACROSS * CELL + CLUSTER_GAP) - CLUSTER_GAP;
  const sectorHeight = Math.ceil(clustersPerSector / clustersAcross) * (down * CELL + CLUSTER_GAP) - CLUSTER_GAP;
  const sectorsAcross = Math.min(SECTORS_ACROSS, sectors);
  const width = sectorsAcross * (sectorWidth + SECTOR_GAP) - SECTOR_GAP;
  const height = Math.ceil(sectors / sectorsAcross) * (sectorHeight + SECTOR_GAP) - SECTOR_GAP;
  const pixels = new Uint8Array(width * height);
  const boxes: SectorBox[] = [];
  for (let sector = 0; sector < sectors; sector++) {
    const left = (sector % sectorsAcross) * (sectorWidth + SECTOR_GAP);
    const top = Math.floor(sector / sectorsAcross) * (sectorHeight + SECTOR_GAP);
    const counts = [0, 0, 0, 0, 0, 0];
    for (let cluster = 0; cluster < clustersPerSector; cluster++)
      for (let place = 0; place < agentsPerCluster; place++) {
        const cell = cells[(sector * clustersPerSector + cluster) * agentsPerCluster + place]!;
        if (cell === NOBODY) continue;
        counts[cell & 7]! += 1;
        const x = left + (cluster % clustersAcross) * (ACROSS * CELL + CLUSTER_GAP) + (place % ACROSS) * CELL;
        const y = top + Math.floor(cluster / clustersAcross) * (down * CELL + CLUSTER_GAP) + Math.floor(place / ACROSS) * CELL;
        fill(pixels, width, x, y, cell);
      }
    boxes.push({ left, top, width: sectorWidth, height: sectorHeight, counts });
  }
  return { width, height, pixels, sectors: boxes };
}

function fill(pixels: Uint8Array, width: number, x: number, y: number, cell: number): void {
  const state = cell & 7;
  const shade = Math.min(SHADES - 1, (cell >> 3) >> 2);
  const color = 1 + state * SHADES + shade;
  const size = state === 1 || state === 2 ? CELL : CELL - 1;
  for (let dy = 0; dy < size; dy++)
    for (let dx = 0; dx < size; dx++) {
      const isInside = dx > 0 && dy > 0 && dx < size - 1 && dy < size - 1;
      if (state === 4 && isInside) continue;
      if (state === 3 && (dx + dy) % 3 === 0) continue; // frozen: cut through
      pixels[(y + dy) * width + x + dx] = color;
    }
}

/** The map's colours and names, which the server embeds in the page. */
export interface Boot {
  /** By number of a pixel, light and dark. */
  readonly palettes: readonly [readonly string[], readonly string[]];
  readonly states: readonly string[];
  readonly classes: readonly string[];
}

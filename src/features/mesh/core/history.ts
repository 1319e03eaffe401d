/**
 * How sectors did over the last day: one sample a minute of who was active and how far away they were. Owns a ring of numbers for each sector;
 * what is older is forgotten, and nothing is known of a sector before somebody of it was there. For trends and for `daily`, not for
 * decisions.
 */
const MINUTES = 1_440;
const MINUTE_MS = 60_000;

export interface Sample {
  readonly at: number;
  /** The fewest of this minute. */
  readonly activePermille: number;
  /** The last of this minute while somebody was there. */
  readonly impedanceMs: number;
}

export class History {
  readonly #sectors: number;
  readonly #active: Uint16Array;
  readonly #impedance: Uint16Array;
  /** By sector: the minute since which it is known. */
  readonly #since: Float64Array;
  #minute = -1;

  constructor(sectors: number) {
    this.#sectors = sectors;
    this.#active = new Uint16Array(sectors * MINUTES);
    this.#impedance = new Uint16Array(sectors * MINUTES);
    this.#since = new Float64Array(sectors).fill(Infinity);
  }

  /** Figures by sector, as often as somebody has them. */
  take(now: number, active: readonly number[], members: readonly number[], impedanceMs: readonly number[]): void {
    const minute = Math.floor(now / MINUTE_MS);
    if (minute < this.#minute) return;
    const isNew = minute > this.#minute;
    this.#minute = minute;
    const at = (minute % MINUTES) * this.#sectors;
    const before = ((minute + MINUTES - 1) % MINUTES) * this.#sectors;
    for (let sector = 0; sector < active.length; sector++) {
      const permille = Math.floor((1_000 * active[sector]!) / Math.max(1, members[sector]!));
      if (permille === 0 && this.#since[sector] === Infinity) continue;
      this.#since[sector] = Math.min(minute, this.#since[sector]!);
      // In its first minute it is still starting.
      const isFresh = isNew || this.#since[sector] === minute;
      this.#active[at + sector] = isFresh ? permille : Math.min(permille, this.#active[at + sector]!);
      if (impedanceMs[sector]! > 0) this.#impedance[at + sector] = Math.min(65_535, impedanceMs[sector]!);
      else if (isNew) this.#impedance[at + sector] = this.#impedance[before + sector]!;
    }
  }

  /** Oldest first; `index` counts the sectors of this coordinator. */
  of(index: number, minutes: number): readonly Sample[] {
    const samples: Sample[] = [];
    for (
      let minute = Math.max(this.#since[index]!, this.#minute - Math.min(minutes, MINUTES) + 1);
      minute <= this.#minute;
      minute++
    ) {
      const at = (minute % MINUTES) * this.#sectors + index;
      samples.push({ at: minute * MINUTE_MS, activePermille: this.#active[at]!, impedanceMs: this.#impedance[at]! });
    }
    return samples;
  }
}

/**
 * The last 24 hours of each sector of a mesh coordinator, in ring buffers with one sample a minute: the share of active agents
 * and their mean impedance (predicted latency). A sector's history starts when its first agent is active. It serves trends and
 * the daily report, not decisions.
 */
const MINUTES = 1_440;
const MINUTE_MS = 60_000;

export interface Sample {
  readonly at: number;
  /** The lowest share of active agents in this minute, in thousandths. */
  readonly activePermille: number;
  /** The last value in this minute at which agents were running. */
  readonly impedanceMs: number;
}

export class History {
  readonly #sectors: number;
  readonly #active: Uint16Array;
  readonly #impedance: Uint16Array;
  /** By sector: the minute at which its history starts. */
  readonly #firstMinute: Float64Array;
  #minute = -1;

  constructor(sectors: number) {
    this.#sectors = sectors;
    this.#active = new Uint16Array(sectors * MINUTES);
    this.#impedance = new Uint16Array(sectors * MINUTES);
    this.#firstMinute = new Float64Array(sectors).fill(Infinity);
  }

  /**
   * Records the current figures, indexed by sector: its `active` agents, all its agents (`members`) and their mean impedance. It
   * may be called any number of times a minute.
   */
  record(now: number, active: readonly number[], members: readonly number[], impedanceMs: readonly number[]): void {
    const minute = Math.floor(now / MINUTE_MS);
    if (minute < this.#minute) return;
    const isNewMinute = minute > this.#minute;
    this.#minute = minute;
    const at = (minute % MINUTES) * this.#sectors;
    const previousOffset = ((minute + MINUTES - 1) % MINUTES) * this.#sectors;
    for (let sector = 0; sector < active.length; sector++) {
      const permille = Math.floor((1_000 * active[sector]!) / Math.max(1, members[sector]!));
      if (permille === 0 && this.#firstMinute[sector] === Infinity) continue;
      this.#firstMinute[sector] = Math.min(minute, this.#firstMinute[sector]!);
      // A sector is still starting in its first minute, so keep the latest value instead of the minimum.
      const replacesSample = isNewMinute || this.#firstMinute[sector] === minute;
      this.#active[at + sector] = replacesSample ? permille : Math.min(permille, this.#active[at + sector]!);
      if (impedanceMs[sector]! > 0) this.#impedance[at + sector] = Math.min(65_535, impedanceMs[sector]!);
      else if (isNewMinute) this.#impedance[at + sector] = this.#impedance[previousOffset + sector]!;
    }
  }

  /** Returns a sector's last `minutes` samples, oldest first. `index` is its position among this coordinator's sectors. */
  samples(index: number, minutes: number): readonly Sample[] {
    const samples: Sample[] = [];
    for (
      let minute = Math.max(this.#firstMinute[index]!, this.#minute - Math.min(minutes, MINUTES) + 1);
      minute <= this.#minute;
      minute++
    ) {
      const at = (minute % MINUTES) * this.#sectors + index;
      samples.push({ at: minute * MINUTE_MS, activePermille: this.#active[at]!, impedanceMs: this.#impedance[at]! });
    }
    return samples;
  }
}

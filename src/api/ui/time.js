// Times as people read them. The zone is the browser's unless UTC is chosen.

export const HOUR = 3_600_000;
const UNITS = [
  ['d', 86_400],
  ['h', 3600],
  ['m', 60],
];

export const zone = {
  get isUtc() {
    return localStorage.getItem('zone') === 'utc';
  },
  set isUtc(isUtc) {
    localStorage.setItem('zone', isUtc ? 'utc' : 'local');
  },
  /** `UTC`, `Europe/Berlin`. */
  get name() {
    return this.isUtc ? 'UTC' : Intl.DateTimeFormat().resolvedOptions().timeZone;
  },
  /** `UTC`, `CET`, `GMT+5:30`. */
  get shortName() {
    return new Intl.DateTimeFormat('en-GB', { timeZone: this.isUtc ? 'UTC' : undefined, timeZoneName: 'short' })
      .formatToParts()
      .find(part => part.type === 'timeZoneName').value;
  },
};

/** How far the clock of the browser is behind that of the server, in milliseconds. */
let clockError = 0;

export function now() {
  return Date.now() + clockError;
}

/** Takes the `Date` of an answer, which is exact to a second. */
export function setServerTime(date) {
  const difference = Date.parse(date) - Date.now();
  clockError = Math.abs(difference) > 2000 ? difference : 0;
}

/** A time of the server (RFC 3339), or milliseconds, in milliseconds. */
export function toMs(time) {
  return typeof time === 'string' ? Date.parse(time) : Number(time);
}

/** `2h 14m`, `14m`, `21s`: at most `most` units, and seconds only by themselves. */
export function duration(milliseconds, most = 2) {
  const seconds = Math.max(0, Math.round(milliseconds / 1000));
  const first = UNITS.findIndex(([, size]) => seconds >= size);
  if (first < 0) return `${seconds}s`;
  let rest = seconds;
  const parts = UNITS.slice(first, first + most).map(([unit, size]) => {
    const count = Math.floor(rest / size);
    rest %= size;
    return count && `${count}${unit}`;
  });
  return parts.filter(Boolean).join('\u00a0');
}

/** What a field for a time has (`2026-12-17T14:02`), in the chosen zone, and back: `NaN` if it is not whole. */
export function toField(time) {
  const offset = zone.isUtc ? 0 : new Date(time).getTimezoneOffset() * 60_000;
  return new Date(time - offset).toISOString().slice(0, 16);
}

export function fromField(text) {
  return Date.parse(zone.isUtc ? `${text}Z` : text);
}

/** `14:02:11`, or `16 Dec, 22:10` if it is not today. */
export function clock(time, precision = 'second') {
  const { minute, day, [precision]: today } = formats();
  const at = toMs(time);
  if (Number.isNaN(at)) return String(time);
  if (day.format(at) !== day.format(now())) return `${day.format(at)}, ${minute.format(at)}`;
  return today.format(at);
}

export function minute(time) {
  return clock(time, 'minute');
}

/** Making a format takes far longer than using it. */
const formatsOf = {};
function formats() {
  const timeZone = zone.isUtc ? 'UTC' : undefined;
  const hour = { timeZone, hour: '2-digit', minute: '2-digit', hourCycle: 'h23' };
  return (formatsOf[timeZone] ??= {
    second: new Intl.DateTimeFormat('en-GB', { ...hour, second: '2-digit' }),
    minute: new Intl.DateTimeFormat('en-GB', hour),
    day: new Intl.DateTimeFormat('en-GB', { timeZone, month: 'short', day: 'numeric' }),
  });
}

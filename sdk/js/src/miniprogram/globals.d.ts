declare const wx: import('./host.js').Host | undefined
declare const uni: import('./host.js').Host | undefined

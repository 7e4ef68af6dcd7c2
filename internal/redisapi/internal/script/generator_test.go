package script

import (
	"math/rand/v2"
	"slices"
	"strings"
)

// prelude has the helpers of generated programs. E records values. P records whether a call has
// failed, but only the texts of those errors that the program has raised itself.
const prelude = `local out = {} local function show(v, d) local k = type(v)
if k == 'number' then return v ~= v and 'NaN' or ('%.17g'):format(v) elseif k == 'string' then return '"' .. v elseif k == 'boolean' then return tostring(v)
elseif k ~= 'table' or d == 0 or v == getmetatable('') then return k end local l = {#v} for a, b in pairs(v) do l[#l + 1] = show(a, 0) l[#l + 1] = show(b, d - 1) end return l end
local function E(...) for i = 1, select('#', ...) do out[#out + 1] = show((select(i, ...)), 2) end out[#out + 1] = 0 return ... end
local function M(e) local text = type(e) == 'table' and e.err or e return type(text) == 'string' and not text:find('E!') and 'error' or e end
local function P(ok, ...) if ok then E(...) else E(ok, M((...)), select('#', ...)) end end
`

// grammar has the alternatives of each symbol, separated by " | " or a line break. Those before "||"
// end the recursion. In them,
//
//	<n>          is another symbol
//	<@n>         is a variable of kind n
//	<+n> <!>     names a new variable, and makes the new variables visible
//	<(> <)>      begin and end a scope
//	<fn> <fn...> begin the scope of a function, and <loop> that of a loop
//
// The kinds are n (number), s (string), b (boolean), t (table), o (object with metamethods),
// f (function) and a (any value).
var grammar = parseGrammar(map[string]string{
	"program": `<section> <section> return {out, <reply>} | <(> <declare> <section> <stmt> <stmt> return {out, <reply>} <)>
		<(> <declare> <section> <section> E(<@n>, <@s>, <@t>, <@b>) return out <)> | <(> <calls> <calls> return out <)>`,
	"section": `P(pcall(function(...) <fn...> <declare> <stmt> <stmt> <stmt> <stmt> E(<@n>, <@n>, <@s>, <@t>, <@a>, <@b>) <)> end, <list>))<end>`,
	"declare": `local <+n>, <+n>, <+s>, <+b>, <+t>, <+a> = <int>, <number>, <text>, <bool>, <table>, <scalar> <!><end>`,
	"calls":   `<try> <try> <try> <try> <try> <try>`,
	"try":     `P(pcall(function() <fn> return <call> <)> end))<end>`,
	"end":     `; | ;\n | ;\n | ; -- note\n | ; --[[ a\nb ]] | ;\r\n`,
	"block":   `<(> <stmt> <)> | <(> <stmt> <stmt> <)> | <(> <stmt> <stmt> <stmt> <)> | <(> <stmt> <exit> <)>`,
	"exit":    `if <c> then <break> end | if <c> then <break> end | if <c> and <c> then return <list> end | do <break> end`,
	"stmt":    `<statement><end>`,
	"statement": `E(<@n>, <@a>) | <@n> = <@n> + 1 | <@n>, <@n> = <@n>, <@n> | <@t>[ <key> ] = <scalar> || E(<list>) | E(<a>) | E(<n>, <s>, <b>)
		local <+n> = <n> <!> | local <+s> = <s> <!> | local <+b> = <b> <!> | local <+t> = <t> <!> | local <+a> = <a> <!> | local <+o> = <object> <!>
		local <+a>, <+a> <!> | local <+a>, <+a>, <+a> = <list> <!> | local <+n>, <+s> = <n>, <s>, <list> <!> | local <+f> = <function> <!>
		local function <+f><!>(<fn> <+a>, <+a>) <!> <stmt> return <list> <)> end | local <+f> = <function> <!> E(<@f>(<list>))
		<@n> = <n> | <@s> = <s> | <@b> = <b> | <@b> = not <c> and <b> | <@a> = <a> | <@t> = <t> | <@a> = <c> and <a> or <@a>
		<@n>, <@n> = <n>, <n> | <@n>, <@s>, <@b> = <n>, <s>, <b> | <@a>, <@a>, <@a> = <list> | <@a>, <@a> = <@a>, <@a>
		<@t>[ <key> ], <@n> = <a>, <n> | <@n>, <@t>[<@n>] = <int>, <a> | <@t>[<@n>], <@n> = <a>, <int> | <@t>.x, <@t>, <@t>.y = <a>, <t>, <a>
		<@t>[ <key> ], <@t>[ <key> ] = <@t>[ <key> ], <@t>[ <key> ] | <@t>[ <key> ] = <a> | <@t>[ <key> ] = nil | <@t>[#<@t> + 1] = <a> | <@t>.x = <a> | <@t>[<@n>] = <effect>
		for i = <int>, <count>, <step> do <@t>[i] = <c> and i or nil end | for i = 1, <count> do <@t>[i * <int>] = i <@t>['k' .. i] = <scalar> end
		table.insert(<@t>, <a>) | table.insert(<@t>, <i>, <a>) | E(table.remove(<@t>)) | E(table.remove(<@t>, <i>)) | rawset(<@t>, <key>, <a>)
		if <c> then <block> end | if <c> then <block> else <block> end | if <c> then <block> elseif <c> then <block> else <block> end | do <block> end
		for <+n> = <bounds> do <loop> <!> <block> <)> end | for <+n> = <bounds> do <loop> <!> E(<@n>) <block> <)> end
		for <+a>, <+a> in <iterator> do <loop> <!> E(<@a>) <block> <)> end | for <+a> in <iterator> do <loop> <!> <block> <)> end
		do local i = 0 while i < 3 and <c> do <loop> i = i + 1 <block> <)> end end
		do local i = 0 repeat <loop> i = i + 1 local <+n> = i <!> <stmt> until <c> or i > 2 <)> end
		do local l = {} for <+n> = 1, 3 do <loop> <!> local <+n> = <n> <!> l[#l + 1] = function() <fn> <@n> = <@n> + 1 return <@n>, <@n> <)> end <exit> <)> end for _, g in ipairs(l) do E(g()) E(g()) end end
		do local t = <@t> for k in pairs(t) do if <c> then t[k] = nil end end E(t) end
		do local t = {n = <n>} function t:add(k, ...) self.n = self.n + k return self, ... end function t.get(...) return t.n, arg end E(t:add(<n>):add(<n>, <list>).get(<list>)) end
		do local function r(k, ...) if k <= 0 then return ... end return r(k - 1, k, ...) end E(r(<count>, <list>)) end
		do local function r(k) <fn> return k < 1 and <n> or k * r(k - 1) <)> end E(r(<count>)) end
		<try> E() | <try> E() | P(pcall(function() <fn> <block> <raise> <)> end)) | P(pcall(function() <fn> return <wild> <)> end))
		P(xpcall(function() <fn> <block> <raise> <)> end, function(e) <fn> <stmt> return M(e), 1 <)> end)) | P(pcall(<@f>, <list>))
		P(pcall(function() <fn> local <+o> = <object> <!> <@o>[ <key> ] = <a> E(<meta>) E(<meta>, <@o>) <)> end)) | <@f>(<list>) | E(<@n> + <effect>, <@n> < <effect>, <@n> .. <effect>, (<constant> <@n>) - <effect>)`,
	"raise": `error('E!') | error('E!', <level>) | error({<scalar>}) | error({err = 'E! x'}) | error() | return error('E!') | assert(<c>, 'E!') | E(nil + 1)
		local function g() error('E!', <level>) end\n g() | local function g() error('E!', <level>) end\n local function h() return g() end\n h()
		x = 1 | string.x = 1 | E(missing) | redis.call('NONE') | rawset(_G, 'x', 1) | setmetatable(math, {}) | KEYS = nil`,
	"constant": `true and | 1 and | '' and | nil or | false or`,
	"level":    `0 | 1 | 2 | '2'`,
	"bounds":   `1, 3 | <int>, <count> % 4 | 3, 1, -1 | '1', ARGV[1] | 0.1, 0.35, 0.1 | 1, ' 2 ', '0x1' | 2, 1 | 1, 0 / 0 | -1, <i> % 3, 1.5`,
	"step":     `1 | 2 | 3`,
	"iterator": `pairs(<t>) | ipairs(<t>) | next, <t> | (<s>):gmatch(<pattern>) | ipairs(ARGV), nil
		function(s, i) if i < s then return i + 1, i end end, 2, 0 | setmetatable({}, {__call = function(_, _, i) return not i and 1 or nil end})`,
	"function": `function(<fn> <+a>) <!> <block> return <list> <)> end | function(...) <fn...> <stmt> return <list> <)> end | function() <fn> <block> <)> end
		function(<fn...> <+a>, ...) <!> return select('#', ...), <list> <)> end | function() <fn> <@n> = <@n> + 1 return <@n> <)> end`,
	"effect": `(function() <fn> <@n> = <int> <@n> = <int> return <int> <)> end)() | E(<n>)`,
	"list":   `<scalar> | <@a>, <@n> || <a> | <a>, <a> | <a>, <a>, <a> | <many> | <a>, <many> | <many>, <a> | (<many>)`,
	"many":   `<dots> || <dots> | <@f>(<list>) | unpack(<t>) | E(<list>) | E() | select(<step>, 1, 2, <list>) | (<s>):byte(1, 3) | E<table> | E'x'`,

	"int":   `0 | 1 | 1 | 2 | 2 | 3 | 4 | 5 | 7 | 8 | 10 | -1 | -2 | -5`,
	"count": `0 | 1 | 2 | 3 | 5 | 9 | 17`,
	"i":     `<int> | <int> | <int> | <int> | '2' | '-1' | ' 3' | '010' | 1.5 | 2.7 | -0.5 | 100 | -100`,
	"number": `<int> | <int> | <int> | 0.5 | .25 | 3. | 1e3 | 1E-2 | 010 | 0x1F | 0Xa | 0.1 | -2.5 | 255 | 65536 | 1e14 | 1e15 | 123456789012345 | 1700000000.123 | 2147483648
		4294967297 | -2147483649 | 9007199254740993 | 1e19 | -1e19 | 1e100 | 1e308 | 5e-324 | 1e-5 | 0.0001 | math.huge | math.pi | 99999999999999.9`,
	"numeral": `'010' | '0750' | '12' | '-3' | ' 7 ' | '0x10' | '-0XfF' | '1e2' | '.5' | '5.' | '+4' | '1.5' | '\t2\n' | '0x.8p1' | '1e999' | '-0' | ARGV[1] | ARGV[2] | '9007199254740993'`,
	"odd":     `'' | ' ' | '1_0' | '0b1' | '0o7' | '1e' | '0x' | '1 2' | 'inf' | '-Infinity' | 'nan' | '-NaN' | 'infx' | '1\0002' | '--1' | '1f' | '0x1p' | '0x_1' | 'z' | '+-1' | '1,5' | 'ffffffffffffffffff'`,
	"x":       `<n> | <n> | <n> | <numeral>`,
	"n": `<number> | <@n> | <@n> || <@n> | <x> + <x> | <x> - <x> | <x> * <x> | <x> / <x> | <x> % <x> | (<x> + <x>) | (<x> - <x>) * <x> | - <@n> | -(<numeral>) | (<int>) ^ <count> % 1000
		- 2 ^ - <step> | (2 ^ 2 ^ <step>) | #<@t> | #(<s>) | #<table> | (<c> and <n> or <n>) | <effect> | math.floor(<x>) | math.ceil(<x>) | math.abs(<x>)
		math.max(<x>, <x>) | math.min(<x>, <x>, <x>) | math.fmod(<x>, <x>) | (tonumber(<scalar>) or <n>) | select('#', <list>) | bit.band(<x>, <x>) | table.maxn(<t>)`,
	"text": `'' | 'a' | 'abc' | "Hello, World" | 'key:12:x' | 'a=1, b=22' | '  pad ' | 'f(a(b))c' | 'a\0b' | '\255\128é' | 'x\n\t"\\\'' | [[l\n]] | [==[\na]]b]==] | '\65\0661\q\a\v'
		'aaa' | 'abab' | '%d.[x]' | 'THE (quick) fox' | 'a/b\127\r' | 'a\\n' | <numeral> | KEYS[1] | _VERSION`,
	"w": `<s> | <s> | <s> | <n>`,
	"s": `<text> | <@s> || <@s> | (<w> .. <w>) | (<w> .. <w> .. <w>) | tostring(<scalar>) | tostring(<n>) | type(<a>) | (<s>):sub(<i>, <i>) | string.upper(<w>) | (<s>):rep(<step>)
		(<c> and <s> or <s>) | ((<s>):gsub(<pattern>, <text>)) | ('%d:%s'):format(<x>, <w>)`,
	"bool": `true | false`,
	"b": `<bool> | <@b> || not <@a> | not (<c>) | <n> <order> <n> | <n> <order> <n> | <s> <order> <s> | (<a>) == (<a>) | (<a>) ~= (<a>) | <b> and <b> | <b> or <b>
		not <@b> and <b> | (<b> or <b>) and <b> | not (<b> and <b>) | rawequal(<a>, <a>)`,
	"order":  `< | <= | > | >= | == | ~=`,
	"c":      `<@b> | <@a> || <b> | <b> | <a>`,
	"scalar": `nil | <bool> | <number> | <int> | <text>`,
	"a": `<scalar> | <@a> | nil || <n> | <s> | <b> | <t> | <@a> | <@t>[ <key> ] | <@t>.x | (<a> and <a>) | (<a> or <a>) | (<a> and <a> or <a>) | (<many>) | (nil and <a>) | (1 or <a>)
		not (<a>) | cjson.null`,
	"key":    `<int> | <int> | <count> | <count> + 1 | 'x' | 'y' | '1' | <text> | 1.5 | <bool> | 29000000 | 1e100`,
	"t":      `<@t> | <table> || <@t> | <table> | {<list>} | {<list>, x = <a>} | {[ <key> ] = <a>, <list>} | {<field>, <field>; <field>, <field>,} | {[<@n>] = <effect>} | {<ten>, <ten>, <ten>, <ten>, <ten>, <field>, <field>}`,
	"table":  `{} | {1, 2, 3} | {1, nil, 3} | {nil, nil, 3, nil} | {x = 1, y = 2, z = 3} | {'b', 'a', 'c', 'a'} | {<hole>, <hole>, <hole>, <hole>, <hole>} | {[1] = 1, [2] = 2, [4] = 4} | {<ten>, <ten>, n = 1}`,
	"ten":    `1, <hole>, 3, 4, <hole>, 6, 7, 8, <hole>, <hole>`,
	"hole":   `nil | <int> | <int> | 'h'`,
	"field":  `<a> | <scalar> | [ <key> ] = <a> | x = <scalar> | name = <a> | <many>`,
	"object": `setmetatable({<hole>}, {<event>, <event>, <event>, <event>, <event>}) | setmetatable({}, getmetatable(<@o>)) | setmetatable({x = 1}, {__index = <@t>, __newindex = <@t>})`,
	"event": `__index = <method> | __index = <table> | __index = 'text' | __newindex = <method> | __newindex = rawset | __call = <method> | __add = <method> | __sub = <method> | __mul = <method>
		__div = <method> | __mod = <method> | __pow = <method> | __unm = <method> | __concat = <method> | __eq = E | __lt = E | __le = E | __lt = <method> | __len = <method> | __metatable = <scalar>`,
	"method": `E | function(a, b) <fn> E(a, b) return <scalar>, 2 <)> end | <scalar>`,
	"meta": `<@o>[ <key> ] | <@o>(<list>) | <@o>:x(1) | <@o> <operator> <scalar> | <scalar> <operator> <@o> | <@o> <operator> <@o> | -<@o> | #<@o> | 1 .. <@o> .. 2 .. 3 | getmetatable(<@o>)
		<@o> <order> setmetatable({}, getmetatable(<@o>)) | <@o> <order> <object> | rawget(<@o>, <key>) | tostring(setmetatable({}, {__tostring = function() return <scalar> end}))`,
	"operator": `+ | - | * | / | % | .. | <order>`,
	"wild":     `(<a>) <operator> (<a>) | <odd> + 0 | -(<@a>) | #(<a>) | (<a>)[ <a> ] | (<a>)(<list>) | (<a>):len() | {[ <scalar> ] = 1} | {[0 / 0] = 1} | (function() for i = <scalar>, <scalar>, <scalar> do return i end end)()`,

	"call": `<anyFunction>(<arguments>) | <anyFunction>(<arguments>) | <anyFunction>(<arguments>) | <wild>
		tonumber(<odd>) | tonumber(<numeral>) | tonumber(<w>, <base>), tonumber(<odd>, <base>) | tostring(<n>) | select(<i>, <list>) | unpack(<t>, <i>, <i>) | next(<t>, <key>) | assert(<a>, 'E!', <list>)
		string.sub(<w>, <i>), string.sub(<w>, <i>, <i>), ('abc'):sub(<number>, <number>) | string.byte(<w>, <i>, <i>), string.byte(<w>, <i>) | string.char(<i>, 65, '255') | string.rep(<w>, <i>)
		string.find(<w>, <pattern>) | string.find(<w>, <pattern>, <i>) | string.find(<w>, <text>, <i>, <scalar>) | string.match(<w>, <pattern>) | string.match(<w>, <pattern>, <i>)
		string.gsub(<w>, <pattern>, <replacement>) | string.gsub(<w>, <pattern>, <replacement>, <i>) | string.gmatch(<w>, <pattern>)() | string.gfind(<w>, <pattern>)()
		string.format('<%><whole>', <x>) | string.format('<%><real>', <x>) | string.format('<%><real>', <x>) | string.format('[<%>s] %% %q', <w>, <w>) | string.format('<%>c<%>s', <i>, ('ab'):rep(50))
		table.concat(<t>, <w>) | table.concat(<t>, ',', <i>, <i>) | (function(t) table.sort(t) return t end)(<sortable>) | (function(t) table.sort(t, <comparison>) return t end)(<sortable>)
		math.modf(<x>) | math.frexp(<x>) | math.ldexp(<x>, <i>) | math.mod(<x>, <x>) | math.sqrt(<x>), math.deg(<x>), math.rad(<x>) | <rounded> | <rounded>
		math.log10(10 ^ <count>), 10 ^ -(<count> + 1), (<count> ^ 2) ^ 0.5, math.pow(<numeral>, <step>), math.log(2 ^ <count>) / math.log(2), math.exp(<int>), math.pow(<special>, <special>)
		math.randomseed(<x>), math.random(), math.random(<i>), math.random(<i>, <x>) | bit.<bits>(<x>, <x>) | bit.<bits>(<x>, <i>, <x>)
		cjson.encode(<a>) | cjson.encode(<t>) | cjson.decode(cjson.encode(<t>)) | cjson.decode([=[ <json>]=]) | cjson.decode([=[<json> ]=]) | cjson.decode(<odd>)
		redis.call('ECHO', <number>), redis.call('ECHO', <int> / 8 * 10 ^ <count>), redis.call('ECHO', <numeral> / 1024), tonumber(redis.call('ECHO', <n>)) | redis.pcall('PING'), type(redis.pcall('NONE').err), type(redis.pcall('ECHO', {}).err)
		redis.sha1hex(<w>) | redis.error_reply(<text>), redis.status_reply(<text>) | redis.log(redis.LOG_DEBUG, <list>), redis.setresp(2), redis.set_repl(redis.REPL_ALL), redis.replicate_commands()
		getmetatable(<text>).__index == string, _G._G.KEYS, rawget(_G, 'ARGV'), #ARGV, redis.LOG_WARNING, redis.REPL_REPLICA`,
	"anyFunction": `assert | getmetatable | ipairs | next | pairs | rawequal | rawget | select | setmetatable | tonumber | type | unpack | string.byte | string.char | string.find | string.format
		string.gsub | string.len | string.lower | string.match | string.reverse | string.sub | string.upper | table.concat | table.getn | table.insert | table.maxn | table.remove | table.sort
		math.abs | math.ceil | math.floor | math.fmod | math.max | math.min | math.modf | math.sqrt | bit.<bits> | cjson.encode | cjson.decode | redis.sha1hex | redis.error_reply | redis.status_reply`,
	"arguments": ` | <scalar> | <w> | <t> | <t>, <scalar> | <w>, <scalar> | <w>, <w>, <scalar> | <t>, <i>, <scalar> | <list>`,
	"base":      `2 | 8 | 10 | 16 | '16' | 36 | 1 | 37 | nil`,
	"bits":      `band | bor | bxor | bnot | lshift | rshift | arshift | tobit`,
	"special":   `0 | 1 | -1 | 2 | -2 | 4 | 0.25 | math.huge | -math.huge`,
	// The last digits of these functions differ between libraries.
	"rounded":  `(('%.9g'):format(<inexact>):gsub('-nan', 'nan'))`,
	"inexact":  `math.<analytic>(<moderate>) | math.<analytic>(<moderate>) | math.atan2(<moderate>, <moderate>) | math.pow(<x>, <moderate>) | (<x>) ^ (<moderate>) | math.log(<x>) | math.log10(<x>) | math.exp(<x>)`,
	"analytic": `acos | asin | atan | cos | cosh | exp | log | log10 | sin | sinh | tan | tanh`,
	"moderate": `<i> | <int> / 7 | <count> * 1.1`,
	"%":        `%<flag><flag><width><precision>`,
	"flag":     ` |  |  | - | + | \032 | # | 0`, "width": ` |  | 1 | 5 | 12 | 30`, "precision": ` |  |  | . | .0 | .1 | .3 | .14 | .20`,
	"whole": `d | d | i | o | u | x | X | y`, "real": `e | E | f | f | g | g | G`,
	"pattern": `'<item>' | '<item><item>' | '<item><item><item>' | '^<item><item>' | '<item>$' | '(<item>)<item>' | '(<item>)(<item><item>)' | <text>`,
	"item":    `<class> | <class><times> | <class><times> || <class><times> | (<item>) | () | %b() | %baa | %f[%w] | %f[^%l] | (.)%1 | <broken>`,
	"class":   `. | . | a | b | %a | %d | %s | %w | %l | %u | %p | %c | %x | %z | %A | %S | %W | %. | %% | [ab] | [^a] | [a-f%d] | []] | [^%s=] | [a-] | [%a-z] | : | = | 1`,
	"times":   `* | + | - | ?`,
	"broken":  `( | ) | [ | [a | % | %1 | %0 | %b | %f | ^ | $ | * | \0 | [^] | ()%1`,
	"replacement": `'' | 'x' | '%0%0' | '%1' | '%2%1' | '%%' | '%' | '%a' | 1.5 | {a = 1, b = false, [1] = 'one', abc = {}} | E | string.upper | function() end
		function(c) return #tostring(c) end`,
	"sortable":   `{<int>, <int>, <int>, <int>, <int>, <int>, <int>, <int>, <number>} | {<text>, <text>, <text>, <text>, <text>} | {<int>, <int>} | <t>`,
	"comparison": `function(a, b) return a > b end | function(a, b) E(a, b) return #tostring(type(a) == 'table' or a) < #tostring(type(b) == 'table' or b) end | function(a, b) return a <= b end | nil`,
	"json": `1 | -2.5e3 | true | false | null | "a" | "\u00e9\ud83d\ude00\/\b\u0000" | [] | {} | <lax> || [<json>] | [<json>, <json>,<json>] | {"a": <json>, "b" :<json>}
		{"x":<json>,"name":<json>,"x":<json>,"1":0}`,
	"lax":   `01 | +1 | 0x1f | .5 | -.5 | 1. | 1e | - | inf | -Infinity | nan | NULL | tru | "\ud83d" | "\ude00\ude00" | "\x" | "\u12" | "é | [1,] | [,1] | {"a"} | {1:2} | {"a":1,} | 1 2 | 'a' | 1e999`,
	"reply": `<a> | <t> | <n> | {ok = <text>} | {err = 'E! ' .. <text>} | {double = <number>} | {map = <t>} | redis.status_reply('FINE') | {<list>}`,
})

// rule has the alternatives of a symbol. The first simple ones do not recurse.
type rule struct {
	alternatives []string
	simple       int
}

func parseGrammar(texts map[string]string) map[string]rule {
	rules := map[string]rule{}
	for symbol, text := range texts {
		split := func(text string) []string { return strings.Split(strings.ReplaceAll(text, "\n\t\t", " | "), " | ") }
		simple, more, ok := strings.Cut(text, " || ")
		r := rule{split(simple), len(split(simple))}
		if ok {
			r.alternatives = append(r.alternatives, split(more)...)
		}
		for i, alternative := range r.alternatives {
			if symbol == "end" || symbol == "raise" {
				r.alternatives[i] = strings.NewReplacer(`\n`, "\n", `\r`, "\r").Replace(alternative)
			}
		}
		rules[symbol] = r
	}
	return rules
}

type generator struct {
	*rand.Rand
	out              strings.Builder
	visible, pending []generatedVariable
	scopes           []generatedScope
}

type generatedVariable struct{ name, kind string }

type generatedScope struct {
	visible         int
	pending         []generatedVariable // of the statement around it
	inLoop, hasDots bool
}

// generate returns the program of a seed.
func generate(seed uint64) string {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 0)), scopes: []generatedScope{{hasDots: true}}}
	// These are never hidden, so there is a variable of each kind.
	g.out.WriteString(prelude + "local N, S, B, T, O, F, A = 3, 'text', true, {1, 2}, {}, E\n")
	for kind := range strings.FieldsSeq("n s b t o f a") {
		g.visible = append(g.visible, generatedVariable{strings.ToUpper(kind), kind})
	}
	g.expand("program", 3+g.IntN(3))
	return g.out.String()
}

// expand writes one alternative of a symbol. It recurses up to a depth.
func (g *generator) expand(symbol string, depth int) {
	r := grammar[symbol]
	text := r.alternatives[g.IntN(r.simple)]
	if r.simple < len(r.alternatives) {
		if depth--; depth > 0 {
			text = r.alternatives[g.IntN(len(r.alternatives))]
		}
	}
	for text != "" {
		inner, rest, closed := strings.Cut(text[1:], ">")
		if text[0] == '<' && closed && inner != "" && g.symbol(inner, depth) {
			text = rest
		} else {
			g.out.WriteByte(text[0])
			text = text[1:]
		}
	}
}

// symbol reports false if the name is no symbol, but the text after a less-than sign.
func (g *generator) symbol(name string, depth int) bool {
	scope := g.scopes[len(g.scopes)-1]
	switch {
	case name == "(" || name == "loop" || name == "fn" || name == "fn...":
		if scope.visible, scope.pending = len(g.visible), nil; name == "loop" {
			scope.inLoop = true
		} else if name != "(" {
			scope.inLoop, scope.hasDots, scope.pending, g.pending = false, name == "fn...", g.pending, nil
		}
		g.scopes = append(g.scopes, scope)
	case name == ")":
		g.visible, g.pending, g.scopes = g.visible[:scope.visible], scope.pending, g.scopes[:len(g.scopes)-1]
	case name == "!":
		g.visible, g.pending = append(g.visible, g.pending...), nil
	case name == "break" && scope.inLoop:
		g.out.WriteString("break")
	case name == "dots" && scope.hasDots:
		g.out.WriteString("...")
	case name == "break" || name == "dots":
		g.out.WriteString("E(0, nil)")
	case name[0] == '+':
		g.pending = append(g.pending, generatedVariable{"v" + string(rune('a'+g.IntN(16))), name[1:]})
		g.out.WriteString(g.pending[len(g.pending)-1].name)
	case name[0] == '@':
		var names []string
		for i, v := range slices.Backward(g.visible) {
			hidden := slices.ContainsFunc(g.visible[i+1:], func(later generatedVariable) bool { return later.name == v.name })
			if v.kind == name[1:] && !hidden {
				names = append(names, v.name)
			}
		}
		g.out.WriteString(names[min(g.IntN(len(names)), g.IntN(len(names)))]) // mostly the nearest
	case grammar[name].simple > 0:
		g.expand(name, depth)
	default:
		return false
	}
	return true
}

/* redis/command/table_geo.h - table rows for geospatial commands.
 *
 * This file is part of the initializer in redis/command/table.c, which describes the columns. */
/* clang-format off */
    {"geoadd", -5, {GROW, BY_NAME}, "write", "write geo slow", 1, 1, 1, "RW update", "",
     "3.2.0", "geo",
     "Stores the positions of members in a sorted set.",
     "key:key [condition<=nx:NX|=xx:XX>@6.2.0] [=change:CH@6.2.0] "
     "longitude_latitude_member(longitude:double latitude:double member:string)...",
     PATH_TRANSACTION, NULL, 0, apply_geoadd, .run_in_quorum_database = run_edit},
    {"geodist", -4, {ACCESS, BY_NAME}, "readonly", "read geo slow", 1, 1, 1, "RO access", "",
     "3.2.0", "geo",
     "Computes the great-circle distance between two members.",
     "key:key member1:string member2:string [unit<=m:M|=km:KM|=ft:FT|=mi:MI>]",
     PATH_COLLECTION_READ, run_read_head, 0, apply_geodist},
    {"geohash", -2, {ACCESS, BY_NAME}, "readonly", "read geo slow", 1, 1, 1, "RO access", "",
     "3.2.0", "geo",
     "Reads the positions of members as base-32 geohashes.",
     "key:key member:string...", PATH_COLLECTION_READ, run_read_head, 0, apply_geohash},
    {"geopos", -2, {ACCESS, BY_NAME}, "readonly", "read geo slow", 1, 1, 1, "RO access", "",
     "3.2.0", "geo",
     "Reads the positions of members.",
     "key:key member:string...", PATH_COLLECTION_READ, run_read_head, 0, apply_geopos},
    {"georadius", -6, {GROW}, "write movablekeys", "write geo slow", 1, 1, 1, "RO access",
     "", "3.2.0", "geo",
     "Lists or stores the members in a circle around a position.",
     "key:key longitude:double latitude:double radius:double unit<=m:M|=km:KM|=ft:FT|=mi:MI> "
     "[=withcoord:WITHCOORD] [=withdist:WITHDIST] [=withhash:WITHHASH] [count(COUNT=count:integer "
     "[=any:ANY@6.2.0])] [order<=asc:ASC|=desc:DESC>] [STORE=key:key1] [STOREDIST=key:key2]",
     PATH_TRANSACTION, NULL, GEO_RADIUS, apply_geosearch, "OW update", .keys = KEYS_GEORADIUS,
     .run_in_quorum_database = run_edit},
    {"georadius_ro", -6, {ACCESS}, "readonly", "read geo slow", 1, 1, 1, "RO access", "", "3.2.10",
     "geo",
     "Lists the members in a circle around a position.",
     "key:key longitude:double latitude:double radius:double unit<=m:M|=km:KM|=ft:FT|=mi:MI> "
     "[=withcoord:WITHCOORD] [=withdist:WITHDIST] [=withhash:WITHHASH] [count(COUNT=count:integer "
     "[=any:ANY@6.2.0])] [order<=asc:ASC|=desc:DESC>]",
     PATH_COLLECTION_READ, run_read_head, GEO_RADIUS, apply_geosearch},
    {"georadiusbymember", -5, {GROW}, "write movablekeys", "write geo slow", 1, 1, 1,
     "RO access", "", "3.2.0", "geo",
     "Lists or stores the members in a circle around a member.",
     "key:key member:string radius:double unit<=m:M|=km:KM|=ft:FT|=mi:MI> [=withcoord:WITHCOORD] "
     "[=withdist:WITHDIST] [=withhash:WITHHASH] [count(COUNT=count:integer [=any:ANY])] "
     "[order<=asc:ASC|=desc:DESC>] [STORE=key:key1] [STOREDIST=key:key2]",
     PATH_TRANSACTION, NULL, GEO_RADIUS_BY_MEMBER, apply_geosearch, "OW update",
     .keys = KEYS_GEORADIUS, .run_in_quorum_database = run_edit},
    {"georadiusbymember_ro", -5, {ACCESS}, "readonly", "read geo slow", 1, 1, 1, "RO access", "",
     "3.2.10", "geo",
     "Lists the members in a circle around a member.",
     "key:key member:string radius:double unit<=m:M|=km:KM|=ft:FT|=mi:MI> [=withcoord:WITHCOORD] "
     "[=withdist:WITHDIST] [=withhash:WITHHASH] [count(COUNT=count:integer [=any:ANY])] "
     "[order<=asc:ASC|=desc:DESC>]",
     PATH_COLLECTION_READ, run_read_head, GEO_RADIUS_BY_MEMBER, apply_geosearch},
    {"geosearch", -7, {ACCESS}, "readonly", "read geo slow", 1, 1, 1, "RO access", "", "6.2.0",
     "geo",
     "Lists the members in a circle, a box or a polygon.",
     "key:key "
     "[from<FROMMEMBER=member:string|FROMLONLAT=longitude_latitude(longitude:double "
     "latitude:double)>] by<circle(BYRADIUS=radius:double unit<=m:M|=km:KM|=ft:FT|=mi:MI>)|"
     "box(BYBOX=width:double height:double unit<=m:M|=km:KM|=ft:FT|=mi:MI>)|"
     "polygon(BYPOLYGON=num-vertices:integer vertex(longitude:double latitude:double)...)@9.0.0> "
     "[order<=asc:ASC|=desc:DESC>] "
     "[count(COUNT=count:integer [=any:ANY])] [=withcoord:WITHCOORD] "
     "[=withdist:WITHDIST] [=withhash:WITHHASH]",
     PATH_COLLECTION_READ, run_read_head, GEO_SEARCH, apply_geosearch},
    {"geosearchstore", -8, {GROW}, "write", "write geo slow", 1, 2, 1, "OW update", "",
     "6.2.0", "geo",
     "Writes the result of GEOSEARCH to a key.",
     "destination:key source:key1 "
     "[from<FROMMEMBER=member:string|FROMLONLAT=longitude_latitude(longitude:double "
     "latitude:double)>] by<circle(BYRADIUS=radius:double unit<=m:M|=km:KM|=ft:FT|=mi:MI>)|"
     "box(BYBOX=width:double height:double unit<=m:M|=km:KM|=ft:FT|=mi:MI>)|"
     "polygon(BYPOLYGON=num-vertices:integer vertex(longitude:double latitude:double)...)@9.0.0> "
     "[order<=asc:ASC|=desc:DESC>] "
     "[count(COUNT=count:integer [=any:ANY])] [=storedist:STOREDIST]",
     PATH_TRANSACTION, NULL, GEO_SEARCH_STORE, apply_geosearch, "RO access"},
    /* clang-format on */

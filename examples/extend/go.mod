module example.com/extend

go 1.27.0

require github.com/metrixml/metrix v0.0.0

replace github.com/metrixml/metrix => ../..
